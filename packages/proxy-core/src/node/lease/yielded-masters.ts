import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { Clock, Logger } from '@undermoon/runtime';
import type { LoopAnswer, LoopQuestion } from '../../session/loop-question.ts';
import type { MasterPosition } from '../replication/replication-runner.ts';

export interface YieldedMastersOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly askLoops: (question: LoopQuestion, take: (answer: LoopAnswer) => void) => void;
  readonly positionOf: (master: NodeAddress) => Promise<MasterPosition>;
  /** Calls it when another master was given up. */
  readonly onChange: () => void;
}

/**
 * Commands that are already sent may take so long. After that their replies are given up. This is much shorter than a
 * lease.
 */
const DRAIN_MS = 1000;
const LOOK_MS = 2;
/** After this time the answer is that it takes longer, and the other proxy asks again. */
const ANSWER_MS = 400;

interface Yielded {
  readonly epoch: Epoch;
  /** Resolves when nothing is being executed at the master any more. */
  readonly settled: Promise<void>;
}

/**
 * Masters that other proxies have taken over, by metadata that this proxy may not have yet. Clients wait for that
 * metadata. Nothing more is executed at such a master, because its successor would not get it.
 */
export class YieldedMasters {
  readonly #options: YieldedMastersOptions;
  readonly #yielded = new Map<NodeAddress, Yielded>();

  constructor(options: YieldedMastersOptions) {
    this.#options = options;
  }

  /** The masters that are given up as long as the metadata has this epoch. */
  under(epoch: Epoch): readonly NodeAddress[] {
    return [...this.#yielded].filter(([, known]) => known.epoch > epoch).map(([master]) => master);
  }

  /** Whether another proxy has taken this master over by metadata that is at least as new as `epoch`; null: by any. */
  isTaken(master: NodeAddress, epoch: Epoch | null): boolean {
    const known = this.#yielded.get(master);
    return known !== undefined && (epoch === null || known.epoch >= epoch);
  }

  /** Gives up a master beside this proxy. Returns up to where its successor has to copy it. */
  async yield(master: NodeAddress, epoch: Epoch): Promise<MasterPosition> {
    const { logger, clock, onChange, positionOf } = this.#options;
    let known = this.#yielded.get(master);
    if (known === undefined || known.epoch < epoch) {
      // It begins in a later turn: first the event loops are told to send nothing more, then they are asked what is
      // not answered yet.
      const settled = Promise.resolve().then(() => this.#settle(master, epoch));
      known = { epoch, settled };
      this.#yielded.set(master, known);
      logger.info({ node: master, epoch }, 'gives a master up to another proxy');
      onChange();
    }
    const { settled } = known;
    const late = new Promise<'busy'>((resolve) => {
      clock.after(ANSWER_MS, () => resolve('busy'));
    });
    return Promise.race([settled.then(() => positionOf(master)), late]);
  }

  async #settle(master: NodeAddress, epoch: Epoch): Promise<void> {
    const { clock, logger, askLoops } = this.#options;
    const leave = (isNow: boolean): Promise<number> =>
      new Promise((resolve) => {
        askLoops({ kind: 'leave', master, epoch, isNow }, ({ count }) => resolve(count));
      });
    const deadline = clock.monotonicMs() + DRAIN_MS;
    while ((await leave(false)) > 0 && clock.monotonicMs() < deadline) {
      await new Promise<void>((resolve) => {
        clock.after(LOOK_MS, resolve);
      });
    }
    const lost = await leave(true);
    if (lost > 0)
      logger.warn({ node: master, replies: lost }, 'a master is given up before it answers');
  }
}
