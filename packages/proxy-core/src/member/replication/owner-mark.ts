// The owner mark is a key that identifies the cluster whose data a server has. It is ordinary data, so it reaches every
// replica, snapshot and AOF together with the keys that it vouches for, and FLUSHALL deletes it with them.

import {
  BOOKKEEPING_KEYS,
  type ClusterName,
  OWNER_KEY,
  parseClusterName,
  type ReplicationHistory,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { BOOKKEEPING_DATABASE, parseKeyCounts } from '@undermoon/slots/internal';
import { isRejected } from '../../sockets/is-rejected.ts';
import { parseHistory } from './history.ts';
import { findOtherClaim, type Registration } from './server-claim.ts';
import { requestInternal } from './server-queries.ts';
import { requestEvenIfStale } from './stale-reads.ts';

/** Kvrocks accepts any index in SELECT. */
const DATABASES_MAX = 1024;
/** Slot transfers and backups replicate too, but report no port. */
const REPLICATING = /^(?:master_link_status:up|slave\d+:.*\bport=[1-9])/m;

/** Counts that never increase on a server without clients. */
type Counts = readonly [keys: number, libraries: number, flushCalls: number];

/** The value of `OWNER_KEY`. It is valid only while none of the server's `Counts` exceeds its `limits`. */
export interface OwnerMark {
  readonly cluster: ClusterName;
  /** Tells the cluster from an earlier one of the same name. */
  readonly clusterId?: string | undefined;
  /** True if a proxy has seen the server leave the cluster. */
  readonly isReleased: boolean;
  /** The lowest `Counts` since the server became free. Empty while it is in a shard. */
  readonly limits: readonly number[];
  /** The process whose flush calls `limits` counts. */
  readonly runId?: string | null;
}

/** What a server holds, apart from the proxies' own keys. */
export interface Inventory {
  readonly runId: string | null;
  readonly history: ReplicationHistory | null;
  readonly counts: Counts;
  readonly mark: OwnerMark | null;
  /** True if it is connected to a master or a replica. */
  readonly isReplicating?: boolean;
  /** Set if the server already works in a shard under another address or proxy. */
  readonly alias?: Registration | undefined;
}

/** Reads a server's inventory, or says why that is not possible now. It changes nothing. */
export async function readInventory(
  client: RedisControlClient,
  registration: Registration,
): Promise<Inventory | 'loading' | 'unknown'> {
  const reply = await client.request(['INFO', 'all']);
  if (!reply.ok) return isRejected(reply) ? countWithoutInfo(client) : 'unknown';
  const text = toText(reply);
  const info = parseInfo(text);
  if (info.get('loading') === '1') return 'loading';
  const runId = info.get('run_id') ?? null;
  // Count all databases, including that of the proxies' own keys, which are subtracted below.
  let keyCount = [...parseKeyCounts(info, (each) => each).values()].reduce((a, b) => a + b, 0);
  let mark: OwnerMark | null = null;
  if (runId === null) {
    // A server without a run ID is taken for Kvrocks, whose counts are only as recent as its last DBSIZE SCAN.
    const [page] = await requestEvenIfStale(client, [['SCAN', '0', 'COUNT', '1000']]);
    if (!page.ok) return 'unknown';
    keyCount = getReplyItems(getReplyItems(page.value)[1]).length;
  } else if (info.has(`db${BOOKKEEPING_DATABASE}`)) {
    const [[, own], [, value]] = await Promise.all([
      requestInternal(client, ['EXISTS', ...BOOKKEEPING_KEYS]),
      requestInternal(client, ['GET', OWNER_KEY]),
    ]);
    if (!isConclusive(own) || !isConclusive(value)) return 'unknown';
    keyCount = Math.max(0, keyCount - Number(toText(own)));
    mark = parseMark(toText(value), runId);
  }
  const clients = await client.request(['CLIENT', 'LIST']);
  if (!isConclusive(clients)) return 'unknown';
  const alias = findOtherClaim(toText(clients), registration);
  const readNumber = (field: string): number => Number(/\d+/.exec(info.get(field) ?? '')?.[0] ?? 0);
  const flushCalls = readNumber('cmdstat_flushall') + readNumber('cmdstat_flushdb');
  const counts = [keyCount, readNumber('number_of_libraries'), flushCalls] as const;
  return {
    runId,
    history: parseHistory(text),
    counts,
    mark,
    alias,
    isReplicating: REPLICATING.test(text),
  };
}

/** Takes the inventory of a server that denies INFO, by selecting each database until the index is out of range. */
async function countWithoutInfo(client: RedisControlClient): ReturnType<typeof readInventory> {
  let keyCount = 0;
  for (let database = 0; database < DATABASES_MAX; database++) {
    const [selected, size] = await requestEvenIfStale(client, [
      ['SELECT', `${database}`],
      ['DBSIZE'],
      ['SELECT', '0'],
    ]);
    if (!size.ok) return size.message.startsWith('LOADING') ? 'loading' : 'unknown';
    if (!selected.ok) {
      if (!selected.message.startsWith('ERR DB index')) break;
      const [libraries] = await requestEvenIfStale(client, [['FUNCTION', 'LIST']]);
      if (!isConclusive(libraries)) break;
      const libraryCount = libraries.ok ? getReplyItems(libraries.value).length : 0;
      return { runId: null, history: null, counts: [keyCount, libraryCount, 0], mark: null };
    }
    keyCount += Number(toText(size));
  }
  return 'unknown';
}

/** Stores or deletes the mark, unless `mayWrite` objects at the last moment. Resolves to false if it is still due. */
export async function writeMark(
  client: RedisControlClient,
  mark: OwnerMark | null,
  mayWrite: () => boolean,
): Promise<boolean> {
  // PING only tests whether the bookkeeping database can be selected. Without it, the mark would end up among the keys
  // of clients, so a server that rejects SELECT needs no mark.
  const [selected] = await requestInternal(client, ['PING']);
  if (!selected.ok || !mayWrite()) return isRejected(selected);
  const command = mark === null ? ['DEL', OWNER_KEY] : ['SET', OWNER_KEY, formatMark(mark)];
  const [, reply] = await requestInternal(client, command);
  return isConclusive(reply);
}

/** Checks whether the server has exactly this mark. */
export async function hasMark(client: RedisControlClient, mark: OwnerMark): Promise<boolean> {
  const [, value] = await requestInternal(client, ['GET', OWNER_KEY]);
  return toText(value) === formatMark(mark);
}

/** The format is `<cluster>[/<ID>] member|released [<keys> <libraries> <flush calls> <run ID>]`. */
function formatMark({ cluster, clusterId, isReleased, limits, runId }: OwnerMark): string {
  const owner = clusterId === undefined ? cluster : `${cluster}/${clusterId}`;
  return [owner, isReleased ? 'released' : 'member', ...limits, runId].join(' ').trimEnd();
}

/** Reverses `formatMark` for the process `runId`. Returns `null` if the text is not a mark. */
function parseMark(text: string, runId: string): OwnerMark | null {
  const [owner = '', state, keys, libraries, flushCalls, countedRunId] = text.split(' ');
  const [, name, clusterId] = /^([^/]+)(?:\/([\w-]{1,128}))?$/.exec(owner) ?? [];
  // A new process counts its calls from zero.
  const limits =
    keys === undefined ? [] : [keys, libraries, countedRunId === runId ? flushCalls : 0];
  const cluster = state === 'released' || state === 'member' ? parseClusterName(name) : null;
  return (
    cluster && {
      cluster,
      clusterId,
      isReleased: state === 'released',
      limits: limits.map(Number),
      runId,
    }
  );
}

/** Checks whether a command has succeeded or was denied for good, so that a retry would change nothing. */
function isConclusive(reply: ControlResult): boolean {
  return reply.ok || isRejected(reply);
}

function toText(reply: ControlResult): string {
  return (reply.ok ? getReplyText(reply.value) : null) ?? '';
}
