// Limits one client's commands in flight, like TCP's congestion window. Clients share their connections to a server, so
// whatever one of them has sent delays all others. The server also buffers the replies, which count toward its
// `maxmemory`.
//
// A client whose window is full waits until the server has answered. The time and the size of the replies then determine
// the next window. Each command has its own window size, because a million GETs say nothing about the cost of SINTER.
//
// Replies that only wait for the replicas are no load on the server, so the window slides past them. The proxy can see
// that only for its own servers.
//
// The time includes the network and the wait for other clients, which a smaller window would only multiply. So if even a
// small window is slow, its time is the baseline, and the window grows until it stays slower than that. This resembles
// the startup of BBR (Cardwell et al., 2016).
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
  /** The factor by which a slow window grows, to find out whether the client's own commands are the cause. */
  readonly probeGrowth: number;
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
  growth: 16,
  probeGrowth: 16,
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
  growth: 8,
  probeGrowth: 2,
};
/** For all commands, while a limit on the memory of clients applies. */
const MEMORY_LIMITED: Rule = { ...SLOW, sizeMax: 128, growth: 2, targetBytes: MIB };
/** The server is idle for one round trip per window, so a window lasts longer by this many of them. */
const ROUND_TRIPS_PER_WINDOW = 4;
/** A longer round trip does not enlarge the window any further. */
const ROUND_TRIP_MS_MAX = 250;
/** A window counts as slower than the baseline from this ratio of their times. */
const SLOWER_RATIO = 1.4;
/** The client's own commands are taken to be slow once this many windows in a row have been slower. */
const SLOWDOWNS_MAX = 4;

/** What a client's window protects: the latency of other clients, also the memory of the servers, or nothing. */
export type WindowMode = 'latency' | 'memory' | 'off';

/** The initial sizes, by command id plus 1. Unknown commands have the id -1. */
const INITIAL_SIZES: Readonly<Record<WindowMode, Int32Array>> = {
  latency: createSizes((id) => getRule('latency', id).initialSize),
  memory: createSizes((id) => getRule('memory', id).initialSize),
  off: createSizes(() => 2 ** 30 - 1),
};

/** The window of one client. */
export class PipelineWindow {
  /** The size of the replies from servers since the window was last full or empty. */
  replyBytes = 0;
  /** The number of pending replies that the window has slid past. They are the oldest ones. */
  passedCount = 0;
  #mode: WindowMode = 'latency';
  /**
   * The window size by command id plus 1. It is shared with `INITIAL_SIZES` until the window has been full, which it
   * never is for most clients.
   */
  #sizes = INITIAL_SIZES.latency;
  /** The time of the slowest small window in this pipeline, or 0 if none has been slow. */
  #baselineMs = 0;
  /** The number of consecutive windows that have been slower than `#baselineMs`. */
  #slowdowns = 0;

  /** Starts again from the initial sizes if the mode has changed. */
  setMode(mode: WindowMode): void {
    if (mode === this.#mode) return;
    this.#mode = mode;
    this.#sizes = INITIAL_SIZES[mode];
  }

  /** Checks whether a command may be sent while `count` replies are pending. */
  hasRoom(id: number, count: number): boolean {
    return count - this.passedCount < (this.#sizes[id < 0 ? 0 : id + 1] ?? 1);
  }

  // Cold path: once per full window.
  /**
   * Chooses the next size for command `id`, after the server has answered the `count` commands that it waited for.
   * @param roundTripMs The time of the server's fastest reply, as an estimate of the network delay.
   */
  resize(id: number, count: number, elapsedMs: number, roundTripMs: number): void {
    const rule = getRule(this.#mode, id);
    const { sizeMin, sizeMax, targetMs, overloadMs, growth, targetBytes } = rule;
    const index = id < 0 ? 0 : id + 1;
    const commandsPerMs = count / Math.max(elapsedMs, Number.EPSILON);
    const linkMs = ROUND_TRIPS_PER_WINDOW * Math.min(roundTripMs, ROUND_TRIP_MS_MAX);
    // Aim for as many commands as the server completes in the target time. A distant server needs more in flight to
    // stay busy: that time grows by `linkMs`, and the limit by `sizeMax` per millisecond of it.
    const sizeByTime = Math.min(commandsPerMs * (targetMs + linkMs), sizeMax * (1 + linkMs));
    // Keep at least `sizeMin` commands, or as many as complete within `overloadMs` if that is fewer.
    const sizeFloor = Math.min(sizeMin, commandsPerMs * overloadMs);
    const wantedSize = Math.max(sizeByTime, sizeFloor, this.#probe(rule, count, elapsedMs));
    // At the measured size per reply, this many fill `targetBytes`; the 1 avoids dividing by 0.
    const sizeByBytes = (count * targetBytes) / (this.replyBytes + 1);
    const sizeByMemory = this.#mode === 'memory' ? Math.min(sizeByBytes, sizeMax) : sizeByBytes;
    const allowedSize = Math.min(sizeByMemory, growth * (this.#sizes[index] ?? 1));
    if (this.#sizes === INITIAL_SIZES[this.#mode]) this.#sizes = this.#sizes.slice();
    this.#sizes[index] = Math.max(1, Math.min(wantedSize, allowedSize));
    this.replyBytes = 0;
  }

  // Cold path: once per full window.
  /** Returns the size to try while something other than the client's own commands may make its window slow, or else 0. */
  #probe(rule: Rule, count: number, elapsedMs: number): number {
    if (this.#slowdowns === SLOWDOWNS_MAX) {
      // The search is over, unless a much faster window shows that the baseline was a wait for others.
      if (2 * elapsedMs >= this.#baselineMs) return 0;
      this.#baselineMs = this.#slowdowns = 0;
    }
    // A window within half the target time could double and still meet it.
    if (count <= rule.sizeMin && elapsedMs > rule.targetMs / 2)
      this.#baselineMs = Math.max(this.#baselineMs, Math.ceil(elapsedMs));
    if (this.#baselineMs === 0) return 0;
    if (elapsedMs >= rule.overloadMs) this.#slowdowns = SLOWDOWNS_MAX;
    else this.#slowdowns = elapsedMs > SLOWER_RATIO * this.#baselineMs ? this.#slowdowns + 1 : 0;
    if (this.#slowdowns === 0) return Math.min(count * rule.probeGrowth, QUICK.sizeMax);
    // Repeat a slower window, which may only have been unlucky.
    return this.#slowdowns < SLOWDOWNS_MAX ? count : 0;
  }

  /**
   * Takes back all growth if the replies were slow or large. Called when they have arrived without the window having
   * been full.
   */
  review(elapsedMs: number): void {
    // The commands are not known here, so the most generous rule applies.
    if (elapsedMs > QUICK.targetMs || this.replyBytes > 2 * QUICK.targetBytes) this.#undoGrowth();
    this.#baselineMs = this.#slowdowns = this.replyBytes = 0;
  }

  // Cold path: only after slow or large replies.
  #undoGrowth(): void {
    const initial = INITIAL_SIZES[this.#mode];
    if (this.#sizes !== initial)
      this.#sizes = this.#sizes.map((size, i) => Math.min(size, initial[i] ?? 1));
  }
}

function getRule(mode: WindowMode, id: number): Rule {
  if (mode === 'memory') return MEMORY_LIMITED;
  // An unknown command has no entry, and so counts as slow.
  return MAY_BE_SLOW[id] === 0 ? QUICK : SLOW;
}

function createSizes(getSize: (id: number) => number): Int32Array {
  return Int32Array.from({ length: COMMAND_NAMES.length + 1 }, (_, index) => getSize(index - 1));
}
