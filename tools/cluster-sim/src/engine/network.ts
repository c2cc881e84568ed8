import type { EventQueue } from './event-queue.ts';
import type { Machine, Process } from './machine.ts';
import type { SeededRandom } from './seeded-random.ts';

/** One direction between two machines. */
interface Link {
  isCut: boolean;
  cutAt: number;
  /** Extra latency for every message. */
  delayMs: number;
  /** Fraction of messages that are dropped once and arrive late after retransmission. */
  lossRatio: number;
  /** Messages sent while the link was cut. */
  waiting: (() => void)[];
}

/** The reason a call failed. */
export type CallFailure = 'TIMEOUT' | 'REFUSED' | 'LOST';

/** A call to another process. */
export interface Call<T> {
  readonly from: Process;
  readonly to: Process;
  readonly timeoutMs: number;
  /** Runs in the callee, which may reply later or never. */
  readonly handle: (reply: (value: T) => void) => void;
  /** Runs in the caller, at most once. */
  readonly onReply: (value: T) => void;
  readonly onFailure: (failure: CallFailure) => void;
}

const DELAY_MS = { low: 0.1, high: 1 };
const RESEND_MS = { low: 200, high: 1000 };
/** Maximum retransmission delay after a link is restored. */
const RESEND_MAX_MS = 8000;

/**
 * Delivers messages like TCP. A message on a cut or lossy link arrives late, even if the sender has timed out by
 * then, and is dropped only if either machine is down. Messages can be reordered, as on separate connections.
 */
export class Network {
  readonly #queue: EventQueue;
  readonly #random: SeededRandom;
  readonly #links = new Map<Machine, Map<Machine, Link>>();
  /** Fraction of calls that are delivered twice, as if an intermediary had retried them. */
  duplicateRatio = 0;

  constructor(queue: EventQueue, random: SeededRandom) {
    this.#queue = queue;
    this.#random = random;
  }

  /** Blocks one direction of a link. */
  cut(from: Machine, to: Machine): void {
    const link = this.#link(from, to);
    if (link.isCut) return;
    link.isCut = true;
    link.cutAt = this.#queue.now;
  }

  /** Restores one direction of a link. Pending messages arrive shortly afterwards. */
  restore(from: Machine, to: Machine): void {
    const link = this.#link(from, to);
    link.delayMs = 0;
    link.lossRatio = 0;
    if (!link.isCut) return;
    link.isCut = false;
    const pauseMs = Math.min(this.#queue.now - link.cutAt, RESEND_MAX_MS) * this.#random.next();
    for (const arrive of link.waiting.splice(0)) this.#queue.after(pauseMs, arrive);
  }

  /** Makes a direction slow and lossy. */
  disturb(from: Machine, to: Machine, delayMs: number, lossRatio: number): void {
    Object.assign(this.#link(from, to), { delayMs, lossRatio });
  }

  isCut(from: Machine, to: Machine): boolean {
    return from !== to && this.#link(from, to).isCut;
  }

  /** Delivers a message, unless a machine is down. */
  send(from: Machine, to: Machine, arrive: () => void): void {
    const arriveIfUp = (): void => {
      if (to.isUp) arrive();
    };
    if (!from.isUp) return;
    if (from === to) {
      this.#queue.after(0, arriveIfUp);
      return;
    }
    const link = this.#link(from, to);
    if (link.isCut) {
      link.waiting.push(() => {
        if (from.isUp) arriveIfUp();
      });
      return;
    }
    const lateMs =
      link.lossRatio > 0 && this.#random.chance(link.lossRatio)
        ? this.#random.between(RESEND_MS.low, RESEND_MS.high)
        : 0;
    const transitMs = this.#random.between(DELAY_MS.low, DELAY_MS.high);
    this.#queue.after(transitMs + link.delayMs + lateMs, arriveIfUp);
  }

  /** Calls another process and reports the reply or the failure. */
  call<T>(call: Call<T>): void {
    const { from, to, timeoutMs } = call;
    let isOpen = true;
    const end = (settle: () => void): void => {
      if (!isOpen) return;
      isOpen = false;
      cancelTimeout();
      settle();
    };
    const cancelTimeout = from.after(timeoutMs, () => end(() => call.onFailure('TIMEOUT')));
    const { life } = from;
    const back = (settle: () => void): void =>
      this.send(to.machine, from.machine, () => {
        if (isOpen && from.life === life) from.handle(() => end(settle));
      });
    const arrive = (): void => {
      if (!to.isRunning) return back(() => call.onFailure('REFUSED'));
      const disconnect = to.connect(() => back(() => call.onFailure('LOST')));
      to.handle(() =>
        call.handle((value) => {
          disconnect();
          back(() => call.onReply(value));
        }),
      );
    };
    this.send(from.machine, to.machine, arrive);
    if (this.duplicateRatio > 0 && this.#random.chance(this.duplicateRatio)) {
      this.send(from.machine, to.machine, arrive);
    }
  }

  #link(from: Machine, to: Machine): Link {
    let links = this.#links.get(from);
    if (links === undefined) {
      links = new Map();
      this.#links.set(from, links);
    }
    let link = links.get(to);
    if (link === undefined) {
      link = { isCut: false, cutAt: 0, delayMs: 0, lossRatio: 0, waiting: [] };
      links.set(to, link);
    }
    return link;
  }
}
