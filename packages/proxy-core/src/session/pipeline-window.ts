// Limits one client's commands in flight, like TCP's congestion window. Clients share their connections to a server, so
// whatever one of them has sent delays all others. The server also buffers the replies, which count toward its
// `maxmemory`.
//
// A client whose window is full waits for all its replies. Their time and size then determine the next window. Each
// command has its own window size, because a million GETs say nothing about the cost of SINTER.
//
// That time includes the wait for other clients, which a smaller window would only multiply. So a slow window keeps
// doubling until that has repeatedly made it slower, much like the startup of BBR (Cardwell et al., 2016).
import { COMMAND_NAMES } from '@undermoon/commands';
import { MAY_BE_SLOW } from '../stats/command-families.ts';

/** How the window of a class of commands is sized. */
interface Rule {
  readonly initialSize: number;
  /** The smallest size to which slow replies shrink the window, unless they take `overloadMs`. */
  readonly sizeMin: number;
  /** If the replies to one window take this long, the window may shrink below `sizeMin`. */
  readonly overloadMs: number;
  /** The largest size for a local server. It bounds the harm if the same command suddenly becomes expensive. */
  readonly sizeMax: number;
  /** The time that the replies to one window should take. */
  readonly targetMs: number;
  /** The largest factor by which the size grows in one step. */
  readonly growth: number;
  /** The size that the replies to one window should have. */
  readonly targetBytes: number;
}

const MIB = 1_048_576;
/** For commands that are always cheap, such as GET. */
const QUICK: Rule = {
  initialSize: 128,
  sizeMin: 128,
  overloadMs: Infinity,
  sizeMax: 8192,
  targetMs: 250,
  growth: 8,
  targetBytes: 8 * MIB,
};
/** For commands that may be expensive, and for unknown ones. */
const SLOW: Rule = {
  ...QUICK,
  initialSize: 8,
  sizeMin: 16,
  overloadMs: 2000,
  sizeMax: 512,
  targetMs: 50,
};
/** For all commands, while a limit on the memory of clients applies. */
const MEMORY_LIMITED: Rule = { ...SLOW, sizeMax: 128, growth: 2, targetBytes: MIB };
/** The server is idle for one round trip per window, so a window lasts longer by this many of them. */
const ROUND_TRIPS_PER_WINDOW = 4;
/** A longer round trip does not enlarge the window any further. */
const ROUND_TRIP_MS_MAX = 250;
/** A window counts as slower than the previous one from this ratio of their times. */
const SLOWER_RATIO = 1.3;
/** The client's own commands are taken to be slow once this many larger windows have been slower. */
const SLOWDOWNS_MAX = 2;

/** What a client's window protects: the latency of other clients, also the memory of the servers, or nothing. */
export type WindowMode = 'latency' | 'memory' | 'off';

/** The initial sizes, by command id plus 1. Unknown commands have the id -1. */
const INITIAL_SIZES: Readonly<Record<WindowMode, Int32Array>> = {
  latency: createSizes((id) => getRule('latency', id).initialSize),
  memory: createSizes((id) => getRule('memory', id).initialSize),
  off: createSizes(() => 2 ** 30 - 1),
};

/** The outcome of one full window. */
interface Round {
  /** The number of replies that were pending when the window became full. */
  readonly count: number;
  /** The time from then until the last of them arrived. */
  readonly elapsedMs: number;
  /** How often a larger window has been slower in this pipeline. */
  readonly slowdowns: number;
}

/** A window that the command `id` found full at `size`, and what its replies cost. */
interface Measurement extends Omit<Round, 'slowdowns'> {
  readonly id: number;
  readonly size: number;
  readonly replyBytes: number;
  /** The time of the server's fastest reply, as an estimate of the network delay. */
  readonly roundTripMs: number;
}

/** The window of one client. */
export class PipelineWindow {
  /** The size of the replies from servers since the window was last full or empty. */
  replyBytes = 0;
  #mode: WindowMode = 'latency';
  /**
   * The window size by command id plus 1. It is shared with `INITIAL_SIZES` until the window has been full, which it
   * never is for most clients.
   */
  #sizes = INITIAL_SIZES.latency;
  /**
   * The command that found the window full, the number of replies that were pending, and the monotonic time. `null`
   * while it has room.
   */
  #full: { readonly id: number; readonly count: number; readonly atMs: number } | null = null;

  /** The last full window of the current pipeline. */
  #previous: Round | null = null;

  /** Starts again from the initial sizes if the mode has changed. */
  setMode(mode: WindowMode): void {
    if (mode === this.#mode) return;
    this.#mode = mode;
    this.#sizes = INITIAL_SIZES[mode];
    this.#full = null;
  }

  /** Checks whether a command may be sent while `count` replies are pending. */
  hasRoom(id: number, count: number): boolean {
    return count < (this.#sizes[id < 0 ? 0 : id + 1] ?? 1);
  }

  get isFull(): boolean {
    return this.#full !== null;
  }

  // Cold path: once per full window.
  /** Records that a command has to wait for `count` replies. */
  markFull(id: number, count: number, nowMs: number): void {
    this.#full = { id: Math.max(-1, id), count, atMs: nowMs };
    this.replyBytes = 0;
  }

  // Cold path: once per full window.
  /**
   * Chooses the next size. Called when all replies to a full window have arrived.
   * @param roundTripMs The time of the server's fastest reply.
   */
  resize(nowMs: number, roundTripMs: number): void {
    if (this.#full === null) return;
    const { id, count, atMs } = this.#full;
    // Never 0, because `chooseNextSize` divides by it.
    const elapsedMs = Math.max(nowMs - atMs, Number.EPSILON);
    const { size, slowdowns } = chooseNextSize(this.#mode, this.#previous, {
      id,
      size: this.#sizes[id + 1] ?? 1,
      count,
      elapsedMs,
      replyBytes: this.replyBytes,
      roundTripMs,
    });
    this.#previous = { count, elapsedMs, slowdowns };
    if (this.#sizes === INITIAL_SIZES[this.#mode]) this.#sizes = this.#sizes.slice();
    this.#sizes[id + 1] = size;
    this.#full = null;
    this.replyBytes = 0;
  }

  /**
   * Takes back all growth if the replies were slow or large. Called when they have arrived without the window having
   * been full.
   */
  review(elapsedMs: number): void {
    // The commands are not known here, so the most generous rule applies.
    if (elapsedMs > QUICK.targetMs || this.replyBytes > 2 * QUICK.targetBytes) this.#undoGrowth();
    this.#previous = null;
    this.replyBytes = 0;
  }

  // Cold path: only after slow or large replies.
  #undoGrowth(): void {
    const initial = INITIAL_SIZES[this.#mode];
    if (this.#sizes !== initial)
      this.#sizes = this.#sizes.map((size, i) => Math.min(size, initial[i] ?? 1));
  }
}

/**
 * Returns the size of the next window and the new `Round.slowdowns`.
 * @param last The full window before the measured one, or `null` at the start of a pipeline.
 */
function chooseNextSize(
  mode: WindowMode,
  last: Round | null,
  { id, size, count, elapsedMs, replyBytes, roundTripMs }: Measurement,
): { size: number; slowdowns: number } {
  const { sizeMin, sizeMax, targetMs, overloadMs, growth, targetBytes } = getRule(mode, id);
  const previous = last ?? { count, elapsedMs, slowdowns: 0 };
  // A window within half the target time could double and still meet it, so it never counts as a slowdown.
  const isSlow = elapsedMs > targetMs / 2;
  const slowdowns = isSlow ? countSlowdowns(previous, count, elapsedMs) : previous.slowdowns;

  // Aim for as many commands as the server completes in the target time, extended by `linkMs` for the network.
  const commandsPerMs = count / elapsedMs;
  const linkMs = ROUND_TRIPS_PER_WINDOW * Math.min(roundTripMs, ROUND_TRIP_MS_MAX);
  const sizeByTime = commandsPerMs * (targetMs + linkMs);
  // Keep at least `sizeMin` commands, or as many as complete within `overloadMs` if that is fewer.
  const sizeFloor = Math.min(sizeMin, commandsPerMs * overloadMs);

  // While other clients may be the cause of the delay, double the window, or keep it if it has just become slower.
  const mayBeCheap = slowdowns < SLOWDOWNS_MAX && elapsedMs < overloadMs;
  const probedSize = elapsedMs > SLOWER_RATIO * previous.elapsedMs ? count : 2 * count;
  const wantedSize = Math.max(sizeByTime, sizeFloor, mayBeCheap ? probedSize : 0);

  // Apply the upper limits. At the measured size per reply, this many fill `targetBytes`; the 1 avoids dividing by 0.
  const sizeByBytes = (count * targetBytes) / (replyBytes + 1);
  // A distant server needs more commands in flight to stay busy: another `sizeMax` per millisecond of `linkMs`.
  const sizeCeiling = mode === 'memory' ? sizeMax : sizeMax * (1 + linkMs);
  const allowedSize = Math.min(sizeByBytes, growth * size, sizeCeiling);
  return { size: Math.max(1, Math.min(wantedSize, allowedSize)), slowdowns };
}

/** Returns the new `Round.slowdowns`, which grows if this window was both larger and slower than the previous one. */
function countSlowdowns(previous: Round, count: number, elapsedMs: number): number {
  // Only other clients can explain why as many commands took half the time.
  if (count >= previous.count && 2 * elapsedMs < previous.elapsedMs) return 0;
  return (
    previous.slowdowns +
    Number(count > previous.count && elapsedMs > SLOWER_RATIO * previous.elapsedMs)
  );
}

function getRule(mode: WindowMode, id: number): Rule {
  if (mode === 'memory') return MEMORY_LIMITED;
  // An unknown command has no entry, and so counts as slow.
  return MAY_BE_SLOW[id] === 0 ? QUICK : SLOW;
}

function createSizes(getSize: (id: number) => number): Int32Array {
  return Int32Array.from({ length: COMMAND_NAMES.length + 1 }, (_, index) => getSize(index - 1));
}
