import type { RespValue } from '@undermoon/resp';
import { getReplyText } from '@undermoon/resp';
import { parseHistory } from './history.ts';

/**
 * The state machine for promoting a replica. First the old master's proxy stops serving it, then the replica catches
 * up. This avoids lost writes and split-brain.
 *
 * | phase      | event                              | next                                                      |
 * |------------|------------------------------------|-----------------------------------------------------------|
 * | asking     | yielded, with an offset            | copying, up to that offset                                |
 * | asking     | yielded, without one               | done: the master is dead, or never was one                |
 * | asking     | gone, unable                       | done: the process is dead, or knows nothing of this       |
 * | asking     | newer                              | asking: that proxy has newer metadata, which will come    |
 * | asking     | silent                             | asking, until the old owner's lease must have expired; then done |
 * | copying    | the replica has it                 | done                                                      |
 * | copying    | yielded, without an offset         | done: the master died with what is missing                |
 * | copying    | the old master is silent, or the replica gets nothing more from it | copying, for a while; then done |
 */
export interface Takeover {
  readonly phase: 'asking' | 'copying' | 'done';
  /** Time at which the metadata arrived. */
  readonly since: number;
  readonly leaseMs: number;
  /**
   * Time since which half of the other proxies have had this metadata. From then on they no longer renew the old
   * owner's lease.
   */
  readonly knownAt: number | null;
  /** The position that the replica must reach, from the last reply. */
  readonly target: Position | null;
  /** The replica's position at the last poll, or `null` if unknown. */
  readonly reached: Position | null;
  /** Time at which the replica last made progress. */
  readonly gainedAt: number;
  /** Time of the last sign of life from the old master: a reply, or progress of the replica. */
  readonly heardAt: number;
  readonly outcome: 'copied' | 'without-answer' | 'incomplete' | 'no-master' | null;
}

/** A position in the replication history of a Redis server. */
export interface Position {
  readonly history: string;
  readonly offset: number;
}

/** The reply to UMCTL YIELD. */
export type YieldReply =
  | { readonly kind: 'yielded'; readonly position: Position | null }
  | { readonly kind: 'gone' | 'unable' | 'newer' | 'busy' | 'silent' };

export type TakeoverEvent =
  | { readonly kind: 'answered'; readonly at: number; readonly answer: YieldReply }
  /** `isKnown` is true if half of the other proxies have this metadata. */
  | { readonly kind: 'known'; readonly at: number; readonly isKnown: boolean }
  | ({ readonly kind: 'looked'; readonly at: number } & ReplicaProgress);

/** The result of polling the replica. */
export interface ReplicaProgress {
  /** `null` if the replica does not report its position. */
  readonly position: Position | null;
  /** True during a full resync. The position does not advance until it completes. */
  readonly isRefilling: boolean;
}

/** Maximum time that clients wait for an unresponsive old master. */
const SILENCE_MS_MAX = 5000;
/** Maximum time without progress while the old master is alive, which allows the replica to reconnect. */
const STANDSTILL_MS_MAX = 30_000;

export function beginTakeover(since: number, leaseMs: number): Takeover {
  const nothing = { knownAt: null, target: null, reached: null, outcome: null };
  return { phase: 'asking', since, leaseMs, ...nothing, gainedAt: since, heardAt: since };
}

export function stepTakeover(state: Takeover, event: TakeoverEvent): Takeover {
  if (state.phase === 'done') return state;
  switch (event.kind) {
    case 'answered':
      return answered(state, event.answer, event.at);
    case 'known': {
      const knownAt = event.isKnown ? (state.knownAt ?? event.at) : null;
      const isOver = knownAt !== null && event.at >= knownAt + state.leaseMs;
      return isOver ? done(state, 'without-answer') : { ...state, knownAt };
    }
    case 'looked':
      return looked(state, event, event.at);
  }
}

function looked(state: Takeover, { position, isRefilling }: ReplicaProgress, at: number): Takeover {
  const { phase, target, reached } = state;
  if (phase !== 'copying' || target === null) return state;
  if (position !== null && hasAll(position, target)) return done(state, 'copied');
  const isFurther = position !== null && (reached === null || !hasAll(reached, position));
  const isOnTheWay = isRefilling || isFurther;
  const next = isOnTheWay ? { ...state, gainedAt: at, heardAt: at } : state;
  const isSilent = at >= next.heardAt + SILENCE_MS_MAX;
  if (isSilent || at >= next.gainedAt + STANDSTILL_MS_MAX) return done(state, 'incomplete');
  return { ...next, reached: position ?? reached };
}

function answered(state: Takeover, answer: YieldReply, at: number): Takeover {
  if (state.phase === 'copying') {
    if (answer.kind === 'yielded' && answer.position === null) return done(state, 'incomplete');
    const isAlive = answer.kind === 'yielded' || answer.kind === 'newer';
    return isAlive ? { ...state, heardAt: at } : state;
  }
  switch (answer.kind) {
    case 'yielded': {
      const { position } = answer;
      if (position === null) return done(state, 'no-master');
      return { ...state, phase: 'copying', target: position, gainedAt: at, heardAt: at };
    }
    case 'gone':
    case 'unable':
      return done(state, 'no-master');
    case 'busy':
    case 'newer':
    case 'silent':
      return state;
  }
}

function done(state: Takeover, outcome: Exclude<Takeover['outcome'], null>): Takeover {
  return { ...state, phase: 'done', outcome };
}

function hasAll(position: Position, { history, offset }: Position): boolean {
  return position.history === history && position.offset >= offset;
}

/** Parses a replica's reply to INFO replication. */
export function parseProgress(reply: RespValue): ReplicaProgress {
  // Redis reports this field only during a full sync. If the master dies it remains for a minute, so require recent
  // I/O.
  const isRefilling = /^master_sync_last_io_seconds_ago:[0-3]\r?$/m.test(getReplyText(reply) ?? '');
  return { position: parsePosition(reply), isRefilling };
}

/** Parses the reply to INFO replication. Returns `null` if it contains no position. */
export function parsePosition(reply: RespValue): Position | null {
  const history = parseHistory(reply);
  return history === null ? null : { history: history.id, offset: history.offset };
}

/** Parses the reply to UMCTL YIELD: an array of replication ID and offset, or an empty array. */
export function parseYieldReply(reply: RespValue): YieldReply {
  if (reply.type === 'error') {
    if (reply.value.startsWith('OLD_EPOCH')) return { kind: 'newer' };
    return { kind: reply.value.startsWith('TRYAGAIN') ? 'busy' : 'unable' };
  }
  if (reply.type !== 'array') return { kind: 'unable' };
  const [history, offset] = reply.items;
  const isThere = history?.type === 'bulk' && offset?.type === 'integer';
  if (!isThere) return { kind: 'yielded', position: null };
  return {
    kind: 'yielded',
    position: { history: getReplyText(history) ?? '', offset: Number(offset.value) },
  };
}
