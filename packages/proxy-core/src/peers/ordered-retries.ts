import type { BackendConnection } from '../backend/backend-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { sendOnce } from '../backend/reply-text.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import type { Redirection } from '../routing/read-redirection.ts';
import { Overtaking } from './overtaking.ts';
import type { ReplyCallback } from './retried-command.ts';

const REPLY_OVERTAKEN = errorReply(
  'TRYAGAIN the command was not executed, because its slot was moving and a later command for it has already run',
);

/** A command or transaction that was not executed. */
export interface Retry {
  readonly redirection: Redirection;
  /** The slot of the keys, or a negative number if there are none. */
  readonly slot: number;
  /** The command and the reply to its first attempt, or `null` for a transaction. */
  readonly rejected: { readonly command: Buffer; readonly error: Buffer } | null;
  /** Sends it again. `usesTable` is set if the redirection is outdated, so that the routing table should be used. */
  readonly send: (usesTable: boolean, onDone: ReplyCallback) => void;
  /** Passes the final reply to the client. Its second argument is false for this proxy's own errors. */
  readonly onReply: ReplyCallback;
}

interface SlotQueue {
  readonly retries: Retry[];
  /** Index of the command in flight. */
  next: number;
}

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
 * - The target may turn a command away and accept the next, so each slot has one retry in flight at a time.
 *
 * `forwarding/command-order.ts` covers TRYAGAIN, commands across slots and changes of the routing table.
 */
export class OrderedRetries {
  readonly #client: Client;
  readonly #source: BackendConnection;
  /** The retries that wait for the PING, or `null` if none is in flight. */
  #batch: Batch | null = null;
  /** The retries that have started, by slot. Each queue has one in flight. */
  readonly #bySlot = new Map<number, SlotQueue>();

  constructor(client: Client, source: BackendConnection) {
    this.#client = client;
    this.#source = source;
  }

  /** Schedules a retry. If the client has other commands in flight, it waits until a PING behind them has returned. */
  add(retry: Retry): void {
    const { pendingReplies, hasSplits, context } = this.#client;
    // A split command counts as one pending reply, but its other parts may still be in flight.
    if (this.#batch !== null) this.#batch.retries.push(retry);
    else if (pendingReplies === 1 && !hasSplits) this.#enqueue(retry);
    else {
      const batch = { retries: [retry], overtaking: new Overtaking(context), passedCount: 0 };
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
    const { redirection, slot, rejected } = retry;
    // No later command has run.
    if (index >= passedCount) return null;
    // The node's outage has ended in the middle of the pipeline, so the client gets the node's own error.
    if (rejected !== null && redirection.isOutage === true) return rejected.error;
    // In a Redis Cluster (`redirectsPerCommand`), a migrating slot is on two nodes, so only the same keys count.
    const isOvertaken =
      rejected !== null && this.#source.options.kind.redirectsPerCommand
        ? overtaking.hasKeyOf(rejected.command, index)
        : overtaking.hasSlot(slot, index);
    return isOvertaken ? REPLY_OVERTAKEN : null;
  }

  #enqueue(retry: Retry): void {
    const existing = this.#bySlot.get(retry.slot);
    if (existing !== undefined) existing.retries.push(retry);
    else {
      const queue = { retries: [retry], next: 0 };
      this.#bySlot.set(retry.slot, queue);
      this.#send(queue, retry);
    }
  }

  /** Sends the current retry of a slot's queue, and the next one when its final reply has arrived. */
  #send(queue: SlotQueue, { slot, redirection, send, onReply }: Retry): void {
    const client = this.#client;
    const onDone: ReplyCallback = (reply, isFromPeer, isAbandoned = false) => {
      const next = queue.retries[++queue.next];
      // `isAbandoned` means that no backend has accepted the command.
      // The rest fails too, or each command of a long pipeline would wait for its own deadline in turn.
      if (next === undefined || isAbandoned) this.#bySlot.delete(slot);
      onReply(reply, isFromPeer);
      if (next === undefined || client.isClosed) return;
      // A retry can fail synchronously, and a long queue would then overflow the stack.
      if (!isAbandoned) queueMicrotask(() => this.#send(queue, next));
      else for (const rest of queue.retries.slice(queue.next)) rest.onReply(reply, false);
    };
    // Once the slot's first retry has got through, the rest use the routing table if their redirect names no target or
    // came from another proxy (`speaksUmctl`), which may have been behind. Otherwise each would wait for a timer tick.
    const isOutdated = redirection.target === null || this.#source.options.kind.speaksUmctl;
    send(queue.next > 0 && slot >= 0 && isOutdated, onDone);
  }
}
