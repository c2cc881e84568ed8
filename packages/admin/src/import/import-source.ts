import { isIP } from 'node:net';

import { BrokerClientError, createBrokerClient } from '@undermoon/broker-api/client';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterMeta,
  type ClusterName,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { normalizeRanges, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';

import { AdminError } from '../errors.ts';
import { hasMigrations } from '../migrations/slot-ownership.ts';
import type { Credentials } from '../node-probe.ts';
import { findClusterMasters } from './redis-cluster.ts';
import { check, findSourceProblem, findRoleProblem, type SourceServer } from './source-server.ts';

/** What keys are copied from: one server, or all masters of a cluster, be it of undermoon or of Redis. */
export interface ImportSource {
  /** As people call it. */
  readonly name: string;
  /**
   * The servers as they are now.
   * @throws AdminError IMPORT when one cannot be copied, BROKER when the cluster's broker does not tell them
   */
  servers(): Promise<readonly SourceServer[]>;
}

const PORT = 6379;
const ALL_SLOTS: SlotRanges = [[0, SLOT_COUNT - 1]];
const FORMS =
  'redis://[user:password@]host:port, rediss:// for TLS, or http://[token:password@]broker:port/cluster';

/** Reads what a source is called by. Throws a `AdminError` INVALID_ARGUMENT for anything but `FORMS`. */
export function parseImportSource(text: string): ImportSource {
  const url = URL.canParse(text) ? new URL(text) : null;
  const source =
    url?.protocol === 'http:'
      ? createClusterSource(url)
      : url === null
        ? null
        : createServerSource(url);
  if (source !== null) return source;
  throw new AdminError(
    'INVALID_ARGUMENT',
    `source: expected ${FORMS}, got ${JSON.stringify(text)}`,
  );
}

function createServerSource(url: URL): ImportSource | null {
  const address = parseNodeAddress(`${url.hostname}:${url.port || PORT}`);
  const isRedis = url.protocol === 'redis:' || url.protocol === 'rediss:';
  if (!isRedis || !/^\/?0?$/.test(url.pathname) || address === null) return null;
  const tls = url.protocol === 'rediss:' ? { servername: getServerName(url) } : null;
  const server = { address, credentials: readCredentials(url), tls, slots: ALL_SLOTS };
  const servers = async (): Promise<readonly SourceServer[]> => {
    const found = (await findClusterMasters(server)) ?? [server];
    await Promise.all(found.map((one) => check(one, findSourceProblem)));
    return found;
  };
  return { name: address, servers };
}

/** A cluster of undermoon, 0.6 included, by its broker. The login is the broker's token and the password of the Redis servers. */
function createClusterSource(url: URL): ImportSource | null {
  const broker = parseNodeAddress(`${url.hostname}:${url.port || 80}`);
  const cluster = parseClusterName(url.pathname.slice(1));
  if (broker === null || cluster === null) return null;
  const [token, password] = [url.username, url.password].map(decodeURIComponent);
  const credentials = password ? { username: null, password } : null;
  const servers = async (): Promise<readonly SourceServer[]> => {
    const found = getMasters(cluster, await fetchCluster(cluster, broker, token || null));
    const masters = found.map((master) => ({ ...master, credentials, tls: null }));
    await Promise.all(masters.map((master) => check(master, findRoleProblem)));
    return masters;
  };
  return { name: `cluster ${cluster} of ${broker}`, servers };
}

async function fetchCluster(
  name: ClusterName,
  address: NodeAddress,
  token: string | null,
): Promise<ClusterMeta | null> {
  const broker = createBrokerClient({ brokers: [address], token });
  try {
    return await broker.cluster(name);
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    const message = `the broker of the source, ${address}: ${error.message}`;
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
    throw new AdminError('IMPORT', `the broker of the source has no cluster ${name}`);
  }
  if (hasMigrations(nodes)) {
    throw new AdminError('IMPORT', `slots of the source, cluster ${name}, are being moved`);
  }
  return nodes.map((node) => ({ address: node.address, slots: getSlotRanges(node) }));
}

/** All slots of a node, in their order. */
export function getSlotRanges({ address, slots }: NodeMeta): SlotRanges {
  const ranges = normalizeRanges(slots.flatMap((some) => some.ranges));
  if (ranges === null) throw new Error(`${address} has a slot twice`);
  return ranges;
}

/** The name that certificates are for, of all masters of a cluster. Empty: they are for the addresses. */
function getServerName({ hostname }: URL): string {
  return isIP(hostname.replace(/^\[|\]$/g, '')) === 0 ? hostname : '';
}

function readCredentials(url: URL): Credentials | null {
  const [username, password] = [url.username, url.password].map(decodeURIComponent);
  return password ? { username: username || null, password } : null;
}
