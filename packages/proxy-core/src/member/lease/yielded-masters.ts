import { setImmediate } from 'node:timers/promises';
import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { sleep, withDeadline, type LogOptions } from '@undermoon/runtime';
import type { QueryLoops } from '../../event-loop/loop-request.ts';
import type { MasterPosition } from './position.ts';

export interface YieldedMastersOptions extends LogOptions {
  /** Sends a request to every event loop, and merges their responses. */
  readonly queryLoops: QueryLoops;
  readonly servers: {
    /** Checks whether the commands in flight are worth waiting for. */
    expectsReplies(master: NodeAddress): boolean;
    /** Reads the master's replication position. Called once it has no more commands in flight. */
    fetchFinalPosition(master: NodeAddress, epoch: Epoch): Promise<MasterPosition>;
  };
  /** Called whenever a master has been yielded ahead of the metadata. */
  readonly onChange: () => void;
}

/** Time to wait for in-flight commands whose replies are no longer expected, before abandoning them. */
const DRAIN_MS = 1000;
/** The last replies usually arrive within this many turns of the event loop, sooner than any timer. */
const EAGER_TURNS = 8;
const POLL_INTERVAL_MS = 2;
/** After this time the reply is 'busy', and the other proxy retries. */
const REPLY_TIMEOUT_MS = 400;

/** A master that has stopped serving at the request (UMCTL YIELD) of a successor that was promoted at `epoch`. */
interface Yielded {
  readonly epoch: Epoch;
  /** Resolves when the master has no more commands in flight. */
  readonly settled: Promise<void>;
}

/**
 * Tracks masters that other proxies have taken over, under metadata that this proxy may not have yet. Clients are
 * blocked until it arrives. No further commands run on such a master, because its successor would not receive them.
 */
export class YieldedMasters {
  readonly #options: YieldedMastersOptions;
  readonly #yielded = new Map<NodeAddress, Yielded>();

  constructor(options: YieldedMastersOptions) {
    this.#options = options;
  }

  /** Lists the masters that stay yielded while the metadata is at this epoch. */
  under(epoch: Epoch): readonly NodeAddress[] {
    return [...this.#yielded]
      .filter(([, existing]) => existing.epoch > epoch)
      .map(([master]) => master);
  }

  /** Checks whether another proxy has taken over this master at `epoch` or later, or at any epoch if it is `null`. */
  isTaken(master: NodeAddress, epoch: Epoch | null): boolean {
    const existing = this.#yielded.get(master);
    return existing !== undefined && (epoch === null || existing.epoch >= epoch);
  }

  /**
   * Stops serving a local master. Returns the replication position that its successor must reach.
   * @param routingEpoch The epoch of the current routing table.
   */
  async yield(master: NodeAddress, epoch: Epoch, routingEpoch: Epoch): Promise<MasterPosition> {
    const { logger, clock, onChange, servers } = this.#options;
    let existing = this.#yielded.get(master);
    if (existing === undefined || existing.epoch < epoch) {
      // Deferred, so that the event loops are told to stop sending before they are asked for pending replies.
      const settled = Promise.resolve().then(() => this.#settle(master, epoch));
      existing = { epoch, settled };
      this.#yielded.set(master, existing);
      logger.info({ node: master, epoch }, 'yielding master to another proxy');
      // Otherwise the routing table already reflects the takeover.
      if (routingEpoch < epoch) onChange();
    }
    const position = existing.settled.then(() => servers.fetchFinalPosition(master, epoch));
    return withDeadline(clock, REPLY_TIMEOUT_MS, position, () => 'busy' as const);
  }

  /**
   * Waits until the event loops have received the replies to all commands sent to the master, and abandons those that
   * are no longer expected. `leave` resolves to the number of pending replies; with `isNow`, it gives up on them.
   */
  async #settle(master: NodeAddress, epoch: Epoch): Promise<void> {
    const { clock, logger, queryLoops, servers } = this.#options;
    const leave = (isNow: boolean): Promise<number> =>
      new Promise((resolve) => {
        queryLoops({ kind: 'leave', master, epoch, isNow }, resolve);
      });
    let deadline = clock.monotonicMs() + DRAIN_MS;
    for (let turn = 0; (await leave(false)) > 0; turn++) {
      if (servers.expectsReplies(master)) deadline = clock.monotonicMs() + DRAIN_MS;
      else if (clock.monotonicMs() >= deadline) break;
      await (turn < EAGER_TURNS ? setImmediate() : sleep(clock, POLL_INTERVAL_MS));
    }
    const lost = await leave(true);
    if (lost > 0)
      logger.warn({ node: master, replies: lost }, 'yielded master with replies still pending');
  }
}
