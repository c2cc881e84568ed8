import type { ClusterName } from '../cluster-name.ts';
import {
  ADDRESS,
  AMOUNT,
  arrayOf,
  CLUSTER_NAME,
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
   * - `loading`: the server is reading it from disk.
   * - `unknown`: the server did not reply.
   */
  readonly kind: 'foreign' | 'unreleased' | 'loading' | 'unknown';
  /** The keys in all databases. */
  readonly keyCount: number;
  /** The function libraries. */
  readonly libraryCount: number;
  readonly cluster?: ClusterName | undefined;
}

export const EXISTING_DATA: JsonCodec<ExistingData> = objectOf<ExistingData>({
  server: ['server', ADDRESS],
  kind: ['kind', oneOf(['foreign', 'unreleased', 'loading', 'unknown'])],
  keyCount: ['keys', AMOUNT],
  libraryCount: ['libraries', AMOUNT],
  cluster: ['cluster', omissible(CLUSTER_NAME)],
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
  { kind, cluster }: ExistingData,
  clusters: readonly ClusterName[],
): boolean {
  return kind !== 'unknown' && (cluster === undefined || !clusters.includes(cluster));
}

/** Says what a server holds, as in `Redis server h:7001 has 3 keys of unknown origin`. */
export function describeExistingData(data: ExistingData): string {
  const { server, kind, keyCount, libraryCount, cluster } = data;
  if (kind === 'unknown') return `Redis server ${server} does not reply to its proxy`;
  if (kind === 'loading') return `Redis server ${server} is still loading its data`;
  const keys = `${keyCount} ${keyCount === 1 ? 'key' : 'keys'}`;
  const libraries = ` and ${libraryCount} function ${libraryCount === 1 ? 'library' : 'libraries'}`;
  const origin = cluster === undefined ? 'unknown origin' : `an earlier cluster ${cluster}`;
  return `Redis server ${server} has ${keys}${libraryCount === 0 ? '' : libraries} of ${origin}`;
}

/** Says how to keep or to erase the data. `registration` has the arguments of `undermoon proxy add`. */
export function adviseOnExistingData(
  { server, kind }: ExistingData,
  registration: string,
  /** The command line that runs the CLI. */
  cli = 'undermoon',
  /** How to delete the data, as a clause. */
  erase: string = `run "${cli} proxy add ${registration} --erase"`,
): string {
  if (kind === 'unknown' || kind === 'loading') return 'Try again once it is ready';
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
