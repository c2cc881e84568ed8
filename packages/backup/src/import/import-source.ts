import { isIP } from 'node:net';

import { AdminError, type ClusterAccess, type Credentials } from '@undermoon/admin';
import { hasMigrations } from '@undermoon/admin/internal';
import { BrokerClientError, createBrokerClient } from '@undermoon/broker-api/client';
import { parseBrokerAddress } from '@undermoon/broker-api/internal';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterMeta,
  type ClusterName,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { parseRedisUrl, redactUrl, type RedisUrl } from '@undermoon/runtime';
import { hasSlot, normalizeRanges, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { getDatabaseSlot, toClientDatabase } from '@undermoon/slots/internal';

import { pickPrefixes } from '../prefix-rules.ts';
import type { DatabaseMap } from './import-options.ts';
import { checkPrefixes } from './prefix-change.ts';
import { findClusterMasters } from './redis-cluster.ts';
import {
  checkSourceServer,
  createProbe,
  listDatabases,
  querySource,
  type SourceServer,
} from './source-server.ts';

/** The origin of an import: a single server, or all masters of a Redis Cluster or an undermoon cluster. */
export interface ImportSource {
  /** A name for use in messages. */
  readonly name: string;
  /**
   * Discovers the current source servers.
   * @throws AdminError IMPORT if a server cannot be imported, or BROKER if the source's broker cannot be queried
   */
  servers(): Promise<readonly SourceServer[]>;
  /** Lists the ACL users of an undermoon cluster. Resolves with `null` if it may have some that cannot be listed. */
  users?(): Promise<readonly string[] | null>;
}

/** The settings of a source that are not part of its URL. */
interface SourceSettings {
  readonly password?: string | undefined;
  readonly sentinelPassword?: string | undefined;
  readonly databases?: DatabaseMap | undefined;
  readonly token?: string | undefined;
  readonly access?: ClusterAccess;
}

const PORT = 6379;
const SENTINEL_PORT = 26_379;
const ALL_SLOTS: SlotRanges = [[0, SLOT_COUNT - 1]];
const FORMS =
  'redis://[user:password@]host:port, rediss:// for TLS, redis[s]+sentinel://host:port/master-name, or http[s]://[:password@]broker:port[/path]/cluster';

/**
 * Parses a source URL.
 * @throws AdminError INVALID_ARGUMENT if it matches none of `FORMS`
 */
export function parseImportSource(text: string, settings: SourceSettings = {}): ImportSource {
  const invalid = (advice: string): AdminError =>
    new AdminError(
      'INVALID_ARGUMENT',
      `source: expected ${FORMS}, got ${JSON.stringify(redactUrl(text))}${advice}`,
    );
  let source: ImportSource | null;
  if (/^\s*https?:/i.test(text)) {
    const url = URL.canParse(text) ? new URL(text) : null;
    source = url?.search === '' ? createClusterSource(url, settings) : null;
  } else {
    const url = parseRedisUrl(text);
    if (!url.ok) {
      const formAdvice = text.includes('@')
        ? '. Percent-encode special characters in the password'
        : '';
      throw invalid(url.message.startsWith('expected') ? formAdvice : `: ${url.message}`);
    }
    if (url.value.database) {
      throw invalid(
        `. Leave out the number: an import includes all databases, unless you select some, as with --db ${url.value.database}`,
      );
    }
    source = createServerSource(url.value, settings);
  }
  if (source === null) throw invalid('');
  return source;
}

/** Parses a list of source URLs, and combines them into one source. */
export function parseImportSources(
  texts: readonly string[],
  settings: SourceSettings = {},
): ImportSource {
  const sources = texts.map((text) => parseImportSource(text, settings));
  const servers = async (): Promise<readonly SourceServer[]> => {
    const lists = sources.map(async (source) =>
      (await source.servers()).map((server) => Object.assign(server, { source: source.name })),
    );
    const found = (await Promise.all(lists)).flat();
    const ids = found.map(({ runId, address }) => runId ?? address);
    const repeated = found.find((_, i) => ids.indexOf(ids[i] ?? '') !== i);
    if (repeated === undefined) return found;
    const message = `the server ${repeated.address} is in the list of sources twice. For a cluster, pass only one node`;
    throw new AdminError('IMPORT', message);
  };
  const users = async (): Promise<readonly string[] | null> => {
    const lists = await Promise.all(sources.map(async (source) => source.users?.()));
    return lists.includes(null) ? null : lists.flatMap((names) => names ?? []);
  };
  return { name: sources.map(({ name }) => name).join(' or '), servers, users };
}

function createServerSource(url: RedisUrl, settings: SourceSettings): ImportSource | null {
  const { host, masterName, username } = url;
  const address = parseNodeAddress(`${host}:${url.port ?? (masterName ? SENTINEL_PORT : PORT)}`);
  if (address === null) return null;
  const tls = url.usesTls ? { servername: getServerName(host) } : null;
  const password = url.password ?? settings.password;
  const credentials = password ? { username, password } : null;
  const entry = { address, credentials, tls, slots: ALL_SLOTS };
  const selected = settings.databases && Object.keys(settings.databases).map(Number);
  const servers = async (): Promise<readonly SourceServer[]> => {
    const server =
      masterName === null ? entry : await findSentinelMaster(entry, masterName, settings);
    const masters = await findClusterMasters(server);
    const found = await Promise.all((masters ?? [server]).map(checkSourceServer));
    // A cluster node does not replicate PUBLISH, which is needed to learn the database that its stream starts in.
    if (
      masters === null ||
      [...listDatabases(found), ...(selected ?? [])].every((one) => one === 0)
    )
      return selected ? found.map((one) => Object.assign(one, { databases: selected })) : found;
    throw new AdminError(
      'IMPORT',
      `the source ${address} is in cluster mode, so only database 0 can be imported, and its other databases must be empty`,
    );
  };
  return { name: masterName === null ? address : `${masterName} of Sentinel ${address}`, servers };
}

async function findSentinelMaster(
  sentinel: SourceServer,
  name: string,
  { sentinelPassword: password }: SourceSettings,
): Promise<SourceServer> {
  const credentials = password ? { username: null, password } : sentinel.credentials;
  const probe = createProbe({ ...sentinel, credentials });
  const command = ['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name];
  const reply = await querySource(sentinel.address, probe, ...command).finally(() => probe.close());
  const [host, port] = reply.type === 'array' ? reply.items.map(getReplyText) : [];
  const address = parseNodeAddress(host?.includes(':') ? `[${host}]:${port}` : `${host}:${port}`);
  if (address !== null) return { ...sentinel, address };
  throw new AdminError('IMPORT', `the Sentinel ${sentinel.address} has no master named "${name}"`);
}

/** Creates the source for an undermoon cluster (including 0.6). The URL's password is that of its Redis servers. */
function createClusterSource(url: URL, settings: SourceSettings): ImportSource | null {
  const isTls = url.protocol === 'https:';
  const slash = url.pathname.lastIndexOf('/');
  const path = url.pathname.slice(0, slash);
  const broker = parseBrokerAddress(`${url.hostname}:${url.port || (isTls ? 443 : 80)}${path}`);
  const cluster = parseClusterName(url.pathname.slice(slash + 1));
  if (broker === null || cluster === null) return null;
  if (url.username !== '') {
    const message = 'source: a URL must not contain a token. Set UNDERMOON_SOURCE_TOKEN';
    throw new AdminError('INVALID_ARGUMENT', message);
  }
  const selected = settings.databases && Object.keys(settings.databases).map(Number);
  const credentials = readCredentials(url, settings);
  const tls = isTls ? (settings.access?.servers.tls ?? null) : null;
  const servers = async (): Promise<readonly SourceServer[]> => {
    const meta = await fetchCluster(cluster, `${url.protocol}//${broker}`, settings);
    const masters = getMasters(cluster, meta).map((master) => ({ ...master, credentials, tls }));
    const checked = await Promise.all(masters.map(checkSourceServer));
    return checked.map((master) => {
      const found = listDatabases([master]).flatMap((one) => toClientDatabase(one) ?? []);
      // A database in another master's slot is left over from a migration.
      const databases = (selected ?? found).filter(
        (database) => database === 0 || hasSlot(master.slots, getDatabaseSlot(database)),
      );
      return Object.assign(master, { databases, isShard: true });
    });
  };
  const users = (): Promise<readonly string[] | null> =>
    fetchUsers(cluster, `${url.protocol}//${broker}`, settings);
  return { name: `cluster ${cluster} of ${broker}`, servers, users };
}

async function fetchUsers(
  name: ClusterName,
  address: string,
  { token, access }: SourceSettings,
): Promise<readonly string[] | null> {
  const broker = createBrokerClient({ brokers: [address], token, tls: access?.tls });
  try {
    // The role `read` may see only their number.
    if ((await broker.userStatus(name)).userCount === 0) return [];
    return (await broker.users(name)).users.map((user) => user.name);
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    // The broker of undermoon 0.6 has no users.
    return error.code === 'BROKER_UNSUPPORTED' ? [] : null;
  } finally {
    await broker.close();
  }
}

async function fetchCluster(
  name: ClusterName,
  address: string,
  { token, access }: SourceSettings,
): Promise<ClusterMeta | null> {
  const broker = createBrokerClient({ brokers: [address], token, tls: access?.tls });
  try {
    return await broker.cluster(name);
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    const message = `cannot query the source broker ${address}: ${error.message}`;
    throw new AdminError('BROKER', message, { cause: error });
  } finally {
    await broker.close();
  }
}

function getMasters(
  name: ClusterName,
  cluster: ClusterMeta | null,
): readonly Pick<SourceServer, 'address' | 'slots' | 'keyPrefixes' | 'replicas'>[] {
  const nodes = cluster?.nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
  if (cluster === null || nodes === undefined || nodes.length === 0) {
    throw new AdminError('IMPORT', `cluster ${name} not found on the source broker`);
  }
  if (hasMigrations(nodes)) {
    throw new AdminError('IMPORT', `cannot import from cluster ${name} during a slot migration`);
  }
  checkPrefixes(cluster);
  return nodes.map((node) => ({
    address: node.address,
    slots: getSlotRanges(node),
    ...pickPrefixes(cluster.config),
    replicas: node.peers.map((peer) => peer.nodeAddress),
  }));
}

/** Returns the slots of a node as sorted ranges. */
export function getSlotRanges({ address, slots }: NodeMeta): SlotRanges {
  const ranges = normalizeRanges(slots.flatMap((some) => some.ranges));
  if (ranges === null) throw new Error(`${address} has a slot twice`);
  return ranges;
}

/** Returns the TLS server name to verify for all masters, or an empty string to verify their IP addresses. */
function getServerName(hostname: string): string {
  return isIP(hostname.replace(/^\[|\]$/g, '')) === 0 ? hostname : '';
}

function readCredentials(url: URL, settings: SourceSettings): Credentials | null {
  const password = decodeLogin(url.password) || settings.password;
  return password ? { username: null, password } : null;
}

function decodeLogin(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    const message = 'source: write "%" as "%25" in a URL, or set UNDERMOON_SOURCE_PASSWORD';
    throw new AdminError('INVALID_ARGUMENT', message);
  }
}
