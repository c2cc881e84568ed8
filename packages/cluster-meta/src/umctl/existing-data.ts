import type { ClusterName } from '../cluster-name.ts';
import type { ClusterMeta } from '../cluster.ts';
import {
  ADDRESS,
  AMOUNT,
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  ID,
  type JsonCodec,
  type JsonOutcome,
  objectOf,
  omissible,
  oneOf,
  readJsonText,
} from '../json/form.ts';
import type { NodeAddress } from '../node-address.ts';

/** What a Redis server holds, if its proxy cannot tell that this may be erased. */
export interface ExistingData {
  readonly server: NodeAddress;
  /**
   * - `foreign`: nothing proves that a cluster wrote all of it.
   * - `unreleased`: it is from `cluster`, and no proxy has seen the server leave that.
   * - `duplicate`: the same process is registered or in use as `alias`.
   * - `loading`: the server is reading it from disk.
   * - `unknown`: the server did not reply.
   */
  readonly kind: 'foreign' | 'unreleased' | 'duplicate' | 'loading' | 'unknown';
  /** The keys in all databases. */
  readonly keyCount: number;
  /** The function libraries. */
  readonly libraryCount: number;
  readonly cluster?: ClusterName | undefined;
  /** See `ClusterMeta.id`. */
  readonly clusterId?: string | undefined;
  /** With `unreleased`, true if it is connected to a master or a replica, so it may still be in a shard. */
  readonly isReplicating?: boolean | undefined;
  /** With `foreign`, true if it has a configuration file, and is a replica although no proxy has made it one. */
  readonly isConfiguredReplica?: boolean | undefined;
  /** With `duplicate`, the server's other registration. With `unreleased`, a master that is down and may be the same server. */
  readonly alias?: { readonly server: NodeAddress; readonly proxy: NodeAddress } | undefined;
}

const ALIAS = objectOf<NonNullable<ExistingData['alias']>>({
  server: ['server', ADDRESS],
  proxy: ['proxy_address', ADDRESS],
});

export const EXISTING_DATA: JsonCodec<ExistingData> = objectOf<ExistingData>({
  server: ['server', ADDRESS],
  kind: ['kind', oneOf(['foreign', 'unreleased', 'duplicate', 'loading', 'unknown'])],
  keyCount: ['keys', AMOUNT],
  libraryCount: ['libraries', AMOUNT],
  cluster: ['cluster', omissible(CLUSTER_NAME)],
  clusterId: ['cluster_id', omissible(ID)],
  isReplicating: ['replicating', omissible(BOOLEAN)],
  isConfiguredReplica: ['configured_replica', omissible(BOOLEAN)],
  alias: ['alias', omissible(ALIAS)],
});

const LIST = arrayOf(EXISTING_DATA);

/** Encodes the reply to `UMCTL CHECKDATA`. */
export function encodeExistingData(list: readonly ExistingData[]): string {
  return JSON.stringify(LIST.write(list));
}

/** Parses the reply to `UMCTL CHECKDATA`. */
export function parseExistingData(text: string): JsonOutcome<readonly ExistingData[]> {
  return readJsonText(LIST, text);
}

/**
 * Checks whether its data keeps a free server out of all shards. A server that was replaced while it was down has only an
 * outdated copy. But if its cluster is not among the broker's `clusters`, the metadata may have been lost.
 */
export function isOccupied(
  { kind, cluster, clusterId, isReplicating = false }: ExistingData,
  clusters: ReadonlyMap<ClusterName, Pick<ClusterMeta, 'id'>>,
): boolean {
  const owner = cluster && clusters.get(cluster);
  return kind !== 'unknown' && (!owner || owner.id !== clusterId || isReplicating);
}

/** Says what a server holds, as in `Redis server h:7001 has 3 keys of unknown origin`. */
export function describeExistingData(data: ExistingData): string {
  const { server, kind, keyCount, libraryCount, cluster, alias } = data;
  if (alias && kind === 'unreleased')
    return `Redis server ${server} has data of cluster ${cluster}, and may be its missing master ${alias.server} under another address`;
  if (alias)
    return `Redis server ${server} is already registered as ${alias.server} of proxy ${alias.proxy}`;
  if (kind === 'unknown') return `Redis server ${server} does not reply to its proxy`;
  if (kind === 'loading') return `Redis server ${server} is still loading its data`;
  if (data.isConfiguredReplica)
    return `Redis server ${server} is a replica, and could copy an empty master after a restart`;
  const keys = `${keyCount} ${keyCount === 1 ? 'key' : 'keys'}`;
  const libraries = ` and ${libraryCount} function ${libraryCount === 1 ? 'library' : 'libraries'}`;
  const origin = cluster === undefined ? 'unknown origin' : `an earlier cluster ${cluster}`;
  const verb = data.isReplicating ? 'is still replicating, and has' : 'has';
  return `Redis server ${server} ${verb} ${keys}${libraryCount === 0 ? '' : libraries} of ${origin}`;
}

/** Says how to keep or to erase the data. `registration` has the arguments of `undermoon proxy add`. */
export function adviseOnExistingData(
  { server, kind, alias, isConfiguredReplica }: ExistingData,
  registration: string,
  /** The command line that runs the CLI. */
  cli = 'undermoon',
  /** How to delete the data, as a clause. */
  erase: string = `run "${cli} proxy add ${registration} --erase"`,
): string {
  if (kind === 'unknown' || kind === 'loading') return 'Try again once it is ready';
  if (kind === 'duplicate')
    return `Register each server only once: correct the addresses with "${cli} proxy add", or run "${cli} proxy remove" for the wrong proxy`;
  if (alias)
    return `First restore that shard, as "${cli} status" advises. If it is a different server, you can instead run FLUSHALL on ${server}`;
  if (isConfiguredReplica)
    return 'Remove "replicaof" from its configuration file, and run REPLICAOF NO ONE on it';
  const recover =
    kind === 'unreleased'
      ? `If the broker has lost that cluster, start one without metadata, restart the proxies of such servers, and run "${cli} metadata restore <file>" and "${cli} recover". `
      : '';
  const command = `${cli} import <cluster> redis://${server}`;
  const copy =
    kind === 'unreleased'
      ? `"${command} --db <list>", listing its databases except 15`
      : `"${command}"`;
  return `${recover}To keep the data, copy it to a cluster on other servers with ${copy}. To delete it, ${erase}`;
}
