import type { RespValue } from '@undermoon/resp';
import { textOf } from '@undermoon/resp';
import { historyOf } from './history.ts';

/**
 * How a replica becomes the master. First the proxy of the old master stops serving it, then the replica copies what
 * it is missing. So no write is lost, and there are never two owners.
 *
 * | phase      | event                              | next                                                      |
 * |------------|------------------------------------|-----------------------------------------------------------|
 * | asking     | yielded, with an offset            | copying, up to that offset                                |
 * | asking     | yielded, without one               | done: the master is dead, or never was one                |
 * | asking     | gone, unable                       | done: the process is dead, or knows nothing of this       |
 * | asking     | newer                              | asking: that proxy has newer metadata, which will come    |
 * | asking     | silent                             | asking, until nobody can have permitted it to serve for a lease; then done |
 * | copying    | the replica has it                 | done                                                      |
 * | copying    | yielded, without an offset         | done: the master died with what is missing                |
 * | copying    | the old master is silent, or the replica gets nothing more from it | copying, for a while; then done |
 */
export interface Takeover {
  readonly phase: 'asking' | 'copying' | 'done';
  /** When the metadata came. */
  readonly since: number;
  readonly leaseMs: number;
  /**
   * Since when half of the other proxies have this metadata. From then on they no longer renew the old owner's lease.
   */
  readonly knownAt: number | null;
  /** Up to where the replica has to copy, by the last answer. */
  readonly target: Position | null;
  /** How far the replica was at the last look; null: not known. */
  readonly reached: Position | null;
  /** When the replica last got further. */
  readonly gainedAt: number;
  /** When the old master last showed that it lives, by its answers or by what the replica got from it. */
  readonly heardAt: number;
  readonly outcome: 'copied' | 'without-answer' | 'incomplete' | 'no-master' | null;
}

/** A position in the replication history of a Redis server. */
export interface Position {
  readonly history: string;
  readonly offset: number;
}

/** The answer to UMCTL YIELD. */
export type Yielding =
  | { readonly kind: 'yielded'; readonly position: Position | null }
  | { readonly kind: 'gone' | 'unable' | 'newer' | 'busy' | 'silent' };

export type TakeoverEvent =
  | { readonly kind: 'answered'; readonly at: number; readonly answer: Yielding }
  /** Whether half of the other proxies have this metadata. */
  | { readonly kind: 'known'; readonly at: number; readonly isKnown: boolean }
  | ({ readonly kind: 'looked'; readonly at: number } & ReplicaProgress);

/** What a look at the replica shows. */
export interface ReplicaProgress {
  /** How far it is; null: it does not tell. */
  readonly position: Position | null;
  /** Whether it is getting a whole new copy. Until it has all of that, its position stays the same. */
  readonly isRefilling: boolean;
}

/** Clients wait no longer than this for an old master that is silent. */
const SILENCE_MS_MAX = 5000;
/** As long as the old master lives, its replica may need so long for a new connection. */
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

function answered(state: Takeover, answer: Yielding, at: number): Takeover {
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

/** Reads the reply of a replica to INFO replication. */
export function progressOf(reply: RespValue): ReplicaProgress {
  // Redis has this line only then. A master that is dead leaves it there for a minute.
  const isRefilling = /^master_sync_last_io_seconds_ago:[0-3]\r?$/m.test(textOf(reply) ?? '');
  return { position: positionOf(reply), isRefilling };
}

/** Reads the reply to INFO replication. Null: it tells no position. */
export function positionOf(reply: RespValue): Position | null {
  const known = historyOf(reply);
  return known === null ? null : { history: known.id, offset: known.offset };
}

/** Reads the answer to UMCTL YIELD about one master: a list with its history and its offset, or an empty list. */
export function yieldingOf(reply: RespValue): Yielding {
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
    position: { history: textOf(history) ?? '', offset: Number(offset.value) },
  };
}
