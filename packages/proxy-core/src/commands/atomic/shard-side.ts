// Assembles a proxy's side of the commit protocol for its masters.
import type { NodeAddress, StuckTransaction } from '@undermoon/cluster-meta';
import { Holds } from './holds.ts';
import { Participant } from './participant.ts';
import type { ShardCaller, ShardHost } from './ports.ts';
import { findAwaitedSlot, Recovery } from './recovery.ts';
import { Retention } from './retention.ts';

const STUCK_MS = 1000;
const STUCK_LISTED_MAX = 16;

export class ShardSide {
  readonly holds: Holds;
  readonly participant: Participant;
  readonly #host: ShardHost;
  readonly #recovery: Recovery;
  readonly #retention: Retention;

  constructor(host: ShardHost, links: ShardCaller) {
    this.#host = host;
    this.holds = new Holds(host);
    this.#retention = new Retention(host, links);
    this.participant = new Participant(host, this.holds, this.#retention);
    const { holds, participant } = this;
    this.#recovery = new Recovery({ host, holds, participant, links });
  }

  /** True while something depends on timely ticks. */
  get isWaiting(): boolean {
    const isRepairing = this.holds.masters.values().some(({ state }) => state === 'repairing');
    return this.holds.all.size > 0 || !this.#retention.isIdle || isRepairing;
  }

  tick(): void {
    this.holds.tick();
    this.#recovery.tick();
    this.#retention.tick();
  }

  /** The oldest come first. */
  listStuck(): StuckTransaction[] {
    const { nowMs } = this.#host;
    const stuck = [...this.holds.all.values()].flatMap((hold) => {
      const { state, sinceMs, keys, master } = hold;
      const waitedMs = Math.round(nowMs - sinceMs);
      if (state !== 'prepared' || waitedMs < STUCK_MS) return [];
      const awaitedSlot = findAwaitedSlot(hold, nowMs);
      if (awaitedSlot === null) return [];
      return { server: master.local.address, keyCount: keys.length, waitedMs, awaitedSlot };
    });
    return stuck.toSorted((a, b) => b.waitedMs - a.waitedMs).slice(0, STUCK_LISTED_MAX);
  }

  /** Returns the masters that cannot take part in transactions. */
  listUnfit(): { server: NodeAddress; reason: string }[] {
    return [...this.holds.masters].flatMap(([server, { problem }]) =>
      problem === null ? [] : { server, reason: problem },
    );
  }
}
