// What is remembered about a Redis server besides its last answer: since when it has been out of reach, and when
// there was last a complete copy of it. A coordinator only fails over a proxy with a dead server if it knows both.

import type { NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { CopyReport } from './replication-info.ts';
import { replicaAt } from '../../stats/proxy-role.ts';
import { healthOf, masterOf, type ObservedRole } from './replication.ts';

type ObservedMaster = Extract<ObservedRole, { kind: 'master' }>;

/** All times are those of the monotonic clock. */
export interface ServerRecord {
  /** When the server was first found to be out of reach; null: it answers. */
  readonly missedAt: number | null;
  /**
   * For a master: at this time its first replica had everything that the master had. This stays true after the master
   * has died. For a replica it means the same, according to the proxy of its master. Null: there was no such time
   * since the server was reached, or got this role.
   */
  readonly copiedAt: number | null;
  /**
   * When a replica last had a connection to its master. Null: never since the server was reached, or since its data
   * began to be copied again. A connection proves little: one that loses everything still looks connected for a
   * minute.
   */
  readonly linkedAt: number | null;
  /** Writes that the replica of a master still has to acknowledge, and when the master had them. */
  readonly awaited: { readonly offset: number; readonly at: number } | null;
}

export const NO_RECORD: ServerRecord = {
  missedAt: null,
  copiedAt: null,
  linkedAt: null,
  awaited: null,
};

/** The record after another look at the server. */
export function recordLook(
  before: ServerRecord,
  wanted: ReplEntry,
  observed: ObservedRole,
  at: number,
): ServerRecord {
  if (observed.kind === 'unreachable') {
    const copiedAt = wanted.role === 'master' ? before.copiedAt : null;
    return { ...NO_RECORD, missedAt: before.missedAt ?? at, copiedAt };
  }
  if (wanted.role === 'replica') {
    const linkedAt = linkedAtOf(before, wanted, observed, at);
    return { ...NO_RECORD, copiedAt: linkedAt === null ? null : before.copiedAt, linkedAt };
  }
  if (observed.kind !== 'master') return NO_RECORD;
  // The server may have been restarted, with other data and new offsets.
  return acknowledged(before.missedAt === null ? before : NO_RECORD, wanted, observed, at);
}

/** The record after the server's role may have changed. A copy only counts for the same role and the same replica. */
export function recordWanted(before: ServerRecord, from: ReplEntry, to: ReplEntry): ServerRecord {
  const isSame = from.role === to.role && partnerOf(from) === partnerOf(to);
  return isSame ? before : { ...NO_RECORD, missedAt: before.missedAt };
}

/**
 * The record of a replica after the proxy of its master was asked about the copy at `askedAt`. If the master had seen
 * that the replica acknowledged everything, the replica still has that, as long as it has followed this master all
 * the time. It does not matter what happened to the connection, the master or its proxy.
 */
export function recordWord(before: ServerRecord, word: CopyReport, askedAt: number): ServerRecord {
  const { linkedAt } = before;
  if (linkedAt === null || word.kind === 'unsure') return before;
  const copiedAt = word.kind === 'copied' ? askedAt - word.copiedMs : linkedAt;
  return { ...before, copiedAt: Math.max(before.copiedAt ?? copiedAt, copiedAt) };
}

function partnerOf(wanted: ReplEntry): NodeAddress | null {
  return wanted.peers[0]?.nodeAddress ?? null;
}

/**
 * A replica without a connection keeps its data, as long as it follows the same master. While its data is being
 * copied again, it may have only a part.
 */
function linkedAtOf(
  before: ServerRecord,
  wanted: ReplEntry,
  observed: ObservedRole,
  at: number,
): number | null {
  const health = healthOf(wanted, observed);
  if (health === 'ok' && masterOf(wanted) !== null) return at;
  const isCopiedAnew = observed.kind === 'replica' && observed.link === 'sync';
  return health === 'link-down' && !isCopiedAnew ? before.linkedAt : null;
}

function acknowledged(
  before: ServerRecord,
  wanted: ReplEntry,
  { offset, replicas }: ObservedMaster,
  at: number,
): ServerRecord {
  const partner = partnerOf(wanted);
  const copy = partner === null ? undefined : replicaAt(replicas, partner, wanted.peers.length);
  const { copiedAt } = before;
  const awaited = before.awaited ?? { offset, at };
  if (copy === undefined) return { ...NO_RECORD, copiedAt, awaited };
  if (copy.offset >= offset) return { ...NO_RECORD, copiedAt: at };
  if (copy.offset < awaited.offset) return { ...NO_RECORD, copiedAt, awaited };
  return { ...NO_RECORD, copiedAt: awaited.at, awaited: { offset, at } };
}
