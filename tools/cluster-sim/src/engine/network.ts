import type { EventQueue } from './event-queue.ts';
import type { Machine, Process } from './machine.ts';
import type { SeededRandom } from './seeded-random.ts';

/** A fault on one direction of a link. */
export interface LinkFault {
  /** `drop` discards packets, `reject` resets connections, `delay` adds latency, and `loss` discards 30% of them. */
  readonly mode: 'drop' | 'reject' | 'delay' | 'loss';
  /** For `delay`. Each message takes between half of this and all of it. */
  readonly delayMs?: number;
  /** Affects only the connections between Redis servers. */
  readonly isReplicationOnly?: boolean;
}

/** One direction between two machines. */
interface Link {
  readonly faults: Set<LinkFault>;
  /** Retransmissions of the messages that were dropped. */
  readonly dropped: (() => void)[];
}

/** The reason a call failed. */
export type CallFailure = 'TIMEOUT' | 'REFUSED' | 'LOST';

/** A call to another process. */
export interface Call<T> {
  readonly from: Process;
  readonly to: Process;
  readonly timeoutMs: number;
  readonly isReplication?: boolean;
  /** Runs in the callee, which may reply later or never. */
  readonly handle: (reply: (value: T) => void) => void;
  /** Runs in the caller, at most once. */
  readonly onReply: (value: T) => void;
  readonly onFailure: (failure: CallFailure) => void;
}

const DELAY_MS = { low: 0.1, high: 1 };
const LOSS_RATE = 0.3;
/** TCP's retransmission timeout on a fast network. It doubles with each loss of the same packet. */
const RTO_MS = 200;
/** Maximum retransmission delay after a link is restored. */
const RETRANSMIT_MS_MAX = 2000;

/**
 * Delivers messages like TCP. A message on a link that drops packets arrives once the link is restored, even if the
 * sender has timed out by then. Messages can be reordered, as on separate connections.
 */
export class Network {
  readonly #queue: EventQueue;
  readonly #random: SeededRandom;
  readonly #links = new Map<Machine, Map<Machine, Link>>();

  constructor(queue: EventQueue, random: SeededRandom) {
    this.#queue = queue;
    this.#random = random;
  }

  /** Adds a fault to one direction of a link, and returns a function that removes it. */
  impair(from: Machine, to: Machine, fault: LinkFault): () => void {
    const links = this.#links.get(from) ?? new Map<Machine, Link>();
    const link = links.get(to) ?? { faults: new Set(), dropped: [] };
    this.#links.set(from, links.set(to, link));
    const own = { ...fault };
    const since = this.#queue.now;
    link.faults.add(own);
    return () => {
      link.faults.delete(own);
      const backoffMs = Math.min(this.#queue.now - since, RETRANSMIT_MS_MAX);
      for (const retransmit of link.dropped.splice(0))
        this.#queue.after(backoffMs * this.#random.next(), retransmit);
    };
  }

  /** Checks whether both directions are free of faults, apart from those that affect only replication. */
  isClear(left: Machine, right: Machine): boolean {
    const links = [this.#links.get(left)?.get(right), this.#links.get(right)?.get(left)];
    return links.every((link) =>
      [...(link?.faults ?? [])].every((fault) => fault.isReplicationOnly),
    );
  }

  /** Sends a message. It is lost if either machine is down. `onReset` is called instead if the link rejects it. */
  send(
    from: Machine,
    to: Machine,
    isReplication: boolean,
    arrive: () => void,
    onReset?: () => void,
  ): void {
    if (!from.isUp) return;
    let transitMs = this.#random.between(DELAY_MS.low, DELAY_MS.high);
    const link = this.#links.get(from)?.get(to);
    if (link !== undefined && link.faults.size > 0) {
      for (const { mode, delayMs = 0, isReplicationOnly } of link.faults) {
        if (isReplicationOnly === true && !isReplication) continue;
        if (mode === 'drop') {
          link.dropped.push(() => this.send(from, to, isReplication, arrive, onReset));
          return;
        }
        if (mode === 'reject') {
          if (onReset !== undefined) this.#queue.after(transitMs, onReset);
          return;
        }
        if (mode === 'loss') {
          for (let rtoMs = RTO_MS; rtoMs < 60_000 && this.#random.chance(LOSS_RATE); rtoMs *= 2)
            transitMs += rtoMs;
        }
        transitMs += delayMs * this.#random.between(0.5, 1);
      }
    }
    this.#queue.after(transitMs, () => {
      if (to.isUp) arrive();
    });
  }

  /** Calls another process and reports the reply or the failure. */
  call<T>(call: Call<T>): void {
    const { from, to, timeoutMs, isReplication = false } = call;
    const { life } = from;
    let isOpen = true;
    const end = (settle: () => void): void => {
      if (!isOpen || from.life !== life) return;
      from.handle(() => {
        if (!isOpen) return;
        isOpen = false;
        cancelTimeout();
        settle();
      });
    };
    const fail = (failure: CallFailure): void => end(() => call.onFailure(failure));
    const cancelTimeout = from.after(timeoutMs, () => fail('TIMEOUT'));
    const sendBack = (settle: () => void): void =>
      this.send(to.machine, from.machine, isReplication, settle, () => fail('LOST'));
    const arrive = (): void => {
      if (!to.isRunning) return sendBack(() => fail('REFUSED'));
      const disconnect = to.connect(() => sendBack(() => fail('LOST')));
      to.handle(() =>
        call.handle((value) => {
          disconnect();
          sendBack(() => end(() => call.onReply(value)));
        }),
      );
    };
    this.send(from.machine, to.machine, isReplication, arrive, () => fail('REFUSED'));
  }
}
