import { isIP } from 'node:net';

import {
  BrokerClientError,
  createBrokerClient,
  parseBrokerAddress,
  redactUrl,
} from '@undermoon/broker-api/client';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterMeta,
  type ClusterName,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { normalizeRanges, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';

import type { ClusterAccess } from '../cluster-access.ts';
import { AdminError } from '../errors.ts';
import { hasMigrations } from '../migrations/slot-ownership.ts';
import type { Credentials } from '../node-probe.ts';
import { findClusterMasters } from './redis-cluster.ts';
import { checkSourceServer, listDatabases, type SourceServer } from './source-server.ts';

/** The origin of an import: a single server, or all masters of a Redis Cluster or an undermoon cluster. */
export interface ImportSource {
  /** A name for use in messages. */
  readonly name: string;
  /**
   * Discovers the current source servers.
   * @throws AdminError IMPORT if a server cannot be imported, or BROKER if the source's broker cannot be queried
   */
  servers(): Promise<readonly SourceServer[]>;
}

/** The secrets and certificates of a source that are not part of its URL. */
interface SourceLogin {
  readonly password?: string | undefined;
  readonly token?: string | undefined;
  readonly access?: ClusterAccess;
}

const PORT = 6379;
const ALL_SLOTS: SlotRanges = [[0, SLOT_COUNT - 1]];
const FORMS =
  'redis://[user:password@]host:port, rediss:// for TLS, or http[s]://[:password@]broker:port[/path]/cluster';

/**
 * Parses a source URL.
 * @throws AdminError INVALID_ARGUMENT if it matches none of `FORMS`
 */
export function parseImportSource(text: string, login: SourceLogin = {}): ImportSource {
  const url = URL.canParse(text) ? new URL(text) : null;
  const isBroker = url?.protocol === 'http:' || url?.protocol === 'https:';
  const create = isBroker ? createClusterSource : createServerSource;
  const source = url === null ? null : create(url, login);
  if (source !== null) return source;
  const hasDatabase = !isBroker && /^\/\d+$/.test(url?.pathname ?? '');
  const advice = hasDatabase ? '. Leave out the number: an import includes all databases' : '';
  throw new AdminError(
    'INVALID_ARGUMENT',
    `source: expected ${FORMS}, got ${JSON.stringify(redactUrl(text))}${advice}`,
  );
}

function createServerSource(url: URL, login: SourceLogin): ImportSource | null {
  const address = parseNodeAddress(`${url.hostname}:${url.port || PORT}`);
  const isRedis = url.protocol === 'redis:' || url.protocol === 'rediss:';
  if (!isRedis || !/^\/?0?$/.test(url.pathname) || address === null) return null;
  const tls = url.protocol === 'rediss:' ? { servername: getServerName(url) } : null;
  const server = { address, credentials: readCredentials(url, login), tls, slots: ALL_SLOTS };
  const servers = async (): Promise<readonly SourceServer[]> => {
    const masters = await findClusterMasters(server);
    const withDatabases = async (one: SourceServer): Promise<SourceServer> => ({
      ...one,
      databases: await checkSourceServer(one),
    });
    const found = await Promise.all((masters ?? [server]).map(withDatabases));
    // A cluster node does not replicate PUBLISH, which is needed to learn the database that its stream starts in.
    if (masters === null || listDatabases(found).length === 1) return found;
    throw new AdminError(
      'IMPORT',
      `the source ${address} has keys in several databases, but only database 0 can be imported from a server in cluster mode`,
    );
  };
  return { name: address, servers };
}

/** Creates the source for an undermoon cluster (including 0.6). The URL's password is that of its Redis servers. */
function createClusterSource(url: URL, login: SourceLogin): ImportSource | null {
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
  const credentials = readCredentials(url, login);
  const tls = isTls ? (login.access?.servers.tls ?? null) : null;
  const servers = async (): Promise<readonly SourceServer[]> => {
    const meta = await fetchCluster(cluster, `${url.protocol}//${broker}`, login);
    const masters = getMasters(cluster, meta).map((master) => ({ ...master, credentials, tls }));
    // Database 0 of these servers has all databases of the clients. The others have the records of the proxies.
    await Promise.all(masters.map(checkSourceServer));
    return masters;
  };
  return { name: `cluster ${cluster} of ${broker}`, servers };
}

async function fetchCluster(
  name: ClusterName,
  address: string,
  { token, access }: SourceLogin,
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
): readonly Pick<SourceServer, 'address' | 'slots'>[] {
  const nodes = cluster?.nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
  if (nodes === undefined || nodes.length === 0) {
    throw new AdminError('IMPORT', `cluster ${name} not found on the source broker`);
  }
  if (hasMigrations(nodes)) {
    throw new AdminError('IMPORT', `cannot import from cluster ${name} during a slot migration`);
  }
  return nodes.map((node) => ({ address: node.address, slots: getSlotRanges(node) }));
}

/** Returns the slots of a node as sorted ranges. */
export function getSlotRanges({ address, slots }: NodeMeta): SlotRanges {
  const ranges = normalizeRanges(slots.flatMap((some) => some.ranges));
  if (ranges === null) throw new Error(`${address} has a slot twice`);
  return ranges;
}

/** Returns the TLS server name to verify for all masters, or an empty string to verify their IP addresses. */
function getServerName({ hostname }: URL): string {
  return isIP(hostname.replace(/^\[|\]$/g, '')) === 0 ? hostname : '';
}

function readCredentials(url: URL, login: SourceLogin): Credentials | null {
  const username = decodeLogin(url.username);
  const password = decodeLogin(url.password) || login.password;
  return password ? { username: username || null, password } : null;
}

function decodeLogin(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    const message = 'source: write "%" as "%25" in a URL, or set UNDERMOON_SOURCE_PASSWORD';
    throw new AdminError('INVALID_ARGUMENT', message);
  }
}
