import type { EventQueue } from './event-queue.ts';
import type { Machine, Process } from './machine.ts';
import type { SeededRandom } from './seeded-random.ts';

/** One direction between two machines. */
interface Link {
  isCut: boolean;
  cutAt: number;
  /** Added to every message. */
  delayMs: number;
  /** Share of the messages that get lost once, and come late because they are sent again. */
  lossRatio: number;
  /** What was sent while it was cut. */
  waiting: (() => void)[];
}

/** Why a call got no answer. */
export type CallFailure = 'TIMEOUT' | 'REFUSED' | 'LOST';

/** A call to another process. */
export interface Call<T> {
  readonly from: Process;
  readonly to: Process;
  readonly timeoutMs: number;
  /** Runs in the process that is called. It may answer later, or never. */
  readonly handle: (answer: (value: T) => void) => void;
  /** Runs in the calling process, once. */
  readonly onAnswer: (value: T) => void;
  readonly onFailure: (failure: CallFailure) => void;
}

const DELAY_MS = { low: 0.1, high: 1 };
const RESEND_MS = { low: 200, high: 1000 };
/** After a longer cut, what waits is sent again no later than this. */
const RESEND_MAX_MS = 8000;

/**
 * Carries messages as TCP does: what is sent over a cut or lossy link comes late, when the link is whole again, even if
 * the sender has given up meanwhile; it never comes if either machine went down. Messages overtake each other, as those
 * of different connections do.
 */
export class Network {
  readonly #queue: EventQueue;
  readonly #random: SeededRandom;
  readonly #links = new Map<Machine, Map<Machine, Link>>();
  /** Share of the calls that are carried out twice, as by somebody in between who tries again. */
  duplicateRatio = 0;

  constructor(queue: EventQueue, random: SeededRandom) {
    this.#queue = queue;
    this.#random = random;
  }

  /** Nothing arrives in this direction any more. */
  cut(from: Machine, to: Machine): void {
    const link = this.#link(from, to);
    if (link.isCut) return;
    link.isCut = true;
    link.cutAt = this.#queue.now;
  }

  /** The direction works again; what was sent meanwhile arrives soon. */
  mend(from: Machine, to: Machine): void {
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

  /** Brings a message to a machine, unless one of the two goes down before it arrives. */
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
    const wayMs = this.#random.between(DELAY_MS.low, DELAY_MS.high);
    this.#queue.after(wayMs + link.delayMs + lateMs, arriveIfUp);
  }

  /** Calls another process, and tells its answer or why there is none. */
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
          back(() => call.onAnswer(value));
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
