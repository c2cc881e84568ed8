import type { BackendConnection } from '../backend/backend-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { sendOnce } from '../backend/reply-text.ts';
import { errorReply, hasErrorCode } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import type { Retry } from '../request/redirects.ts';
import { Overtaking } from './overtaking.ts';

const REPLY_OVERTAKEN = errorReply(
  'TRYAGAIN the command was not executed, because its slot was moving and a later command for it has already run',
);

/** The retries that wait for the replies to the client's other commands in flight. */
interface Batch {
  readonly retries: Retry[];
  /** The slots and keys of the later commands that the backend has executed meanwhile. */
  readonly overtaking: Overtaking;
  /** Number of leading retries behind which the backend has executed any command. */
  passedCount: number;
}

/**
 * Retries the commands of one client that one other proxy or Redis Cluster node has turned away.
 *
 * Invariant: a command is never executed after a later command of the same client for the same key.
 *
 * - The client sends nothing new from its first redirect on. A PING follows its commands in flight, and the retries
 *   start once that has returned.
 * - A command that a later one has overtaken cannot run in order anymore, so it fails. Another proxy never lets that
 *   happen (`backend/redirect-fence.ts`), but a Redis Cluster node or undermoon 0.6 does if it gains the slot, or its
 *   outage ends, in the middle of a pipeline.
 * - The target may turn a command away and accept the next, so a retry waits for the earlier ones of its slots.
 *
 * `forwarding/command-order.ts` covers TRYAGAIN, commands across slots and changes of the routing table.
 */
export class OrderedRetries {
  readonly #client: Client;
  readonly #source: BackendConnection;
  /** The retries that wait for the PING, or `null` if none is in flight. */
  #batch: Batch | null = null;
  /** The last unfinished retry of each slot. It resolves with its error if no backend has accepted it. */
  readonly #lastBySlot = new Map<number, Promise<Buffer | null>>();

  constructor(client: Client, source: BackendConnection) {
    this.#client = client;
    this.#source = source;
  }

  /** Schedules a retry. If the client has other commands in flight, it waits until a PING behind them has returned. */
  add(retry: Retry): void {
    const { pendingReplies, hasSplits } = this.#client;
    // A split command counts as one pending reply, but its other parts may still be in flight.
    if (this.#batch !== null) this.#batch.retries.push(retry);
    else if (pendingReplies === 1 && !hasSplits) this.#enqueue(retry);
    else {
      const batch = { retries: [retry], overtaking: new Overtaking(this.#client), passedCount: 0 };
      this.#batch = batch;
      // The reply is `null` if the connection is lost, because `sendOnce` never resends.
      const start = (reply: string | null): void => this.#start(batch, reply === null);
      if (!sendOnce(this.#source, ['PING'], start)) start(null);
    }
  }

  /**
   * Records that the backend has not redirected the `count` commands whose replies it is delivering.
   * @param transactionSlot Set if the reply is that of a transaction.
   */
  noteExecuted(count: number, transactionSlot?: number): void {
    const batch = this.#batch;
    if (batch === null) return;
    const { retries, overtaking } = batch;
    batch.passedCount = retries.length;
    if (transactionSlot === undefined) overtaking.addReplied(this.#source, count, retries.length);
    else overtaking.addSlot(transactionSlot, retries.length);
  }

  /**
   * Starts the retries of a batch once its PING has returned, and fails those that were overtaken.
   * @param isLost Set if the connection broke. All then fail, because later commands may have run or been rerouted.
   */
  #start(batch: Batch, isLost: boolean): void {
    this.#batch = null;
    for (const [index, retry] of batch.retries.entries()) {
      const error = isLost
        ? lossReply(this.#source, 'unreachable')
        : this.#checkOvertaken(batch, retry, index);
      if (error === null) this.#enqueue(retry);
      else retry.onReply(error, false);
    }
  }

  /** Returns the error for a command that must not be retried anymore, or else `null`. */
  #checkOvertaken(batch: Batch, retry: Retry, index: number): Buffer | null {
    const { overtaking, passedCount } = batch;
    const { redirection, slots, rejected } = retry;
    // No later command has run.
    if (index >= passedCount) return null;
    // The node's outage has ended in the middle of the pipeline, so the client gets the node's own error.
    if (rejected !== null && redirection.isOutage === true) return rejected.error;
    // In a Redis Cluster (`redirectsPerCommand`), a migrating slot is on two nodes, so only the same keys count.
    const isOvertaken =
      rejected !== null && this.#source.options.kind.redirectsPerCommand
        ? overtaking.hasKeyOf(rejected.command, index)
        : slots.some((slot) => overtaking.hasSlot(slot, index));
    return isOvertaken ? REPLY_OVERTAKEN : null;
  }

  #enqueue(retry: Retry): void {
    const last = this.#lastBySlot;
    const done = this.#sendAfter(
      retry.slots.flatMap((slot) => last.get(slot) ?? []),
      retry,
    );
    for (const slot of retry.slots) last.set(slot, done);
    void done.then(() =>
      retry.slots.forEach((slot) => last.get(slot) === done && last.delete(slot)),
    );
  }

  /** Sends a retry once the `earlier` ones have their final replies. Resolves like the values of `#lastBySlot`. */
  async #sendAfter(
    earlier: readonly Promise<Buffer | null>[],
    { slots, redirection, send, onReply }: Retry,
  ): Promise<Buffer | null> {
    const error = (await Promise.all(earlier)).find(Boolean) ?? null;
    // If no backend has accepted an earlier one, this fails too. Otherwise each command of a long pipeline would wait
    // for its own deadline in turn.
    if (error !== null) onReply(error, false);
    if (error !== null || this.#client.isClosed) return error;
    // Once the slot's first retry has got through, the rest use the routing table if their redirect names no target or
    // came from another proxy, which may have been behind. Otherwise each would wait for a timer tick.
    const isOutdated = redirection.target === null || this.#source.options.kind.isProxy;
    const usesTable = earlier.length > 0 && (slots[0] ?? -1) >= 0 && isOutdated;
    return new Promise((resolve) =>
      send(usesTable, (reply, isFromPeer, isAbandoned = false) => {
        // A transaction whose keys have been divided among servers says nothing about the next command.
        resolve(isAbandoned && !hasErrorCode(reply, 'EXECABORT') ? reply : null);
        onReply(reply, isFromPeer);
      }),
    );
  }
}
