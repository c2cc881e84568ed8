import type { BackendConnection } from '../backend/backend-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { sendOnce } from '../backend/reply-text.ts';
import type { Client } from '../request/context.ts';
import type { RedirectedRequest } from '../request/redirects.ts';
import { findCommandSlot, followCommand, sendToSlotOwner } from './followed-command.ts';
import type { ReplyCallback } from './retried-command.ts';

interface Retry {
  readonly request: RedirectedRequest;
  /** The node's reply to the first attempt. */
  readonly error: Buffer;
  readonly onReply: ReplyCallback;
}

interface SlotQueue {
  readonly retries: Retry[];
  /** Index of the command in flight. */
  next: number;
}

/**
 * Retries the commands of one client that one Redis Cluster node has turned away.
 *
 * Invariant: a command is never executed after a later command of the same client for the same key.
 *
 * - The client sends nothing new from its first redirect on. A PING behind its commands in flight serves as a fence,
 *   and the retries start once that has returned.
 * - A node whose outage ends in the middle of a pipeline executes the rest of it. The commands that it rejected until
 *   then cannot run in order anymore, so the client gets their errors.
 * - The target may turn a command away and accept the next, so each slot has one retry in flight at a time.
 *
 * `forwarding/command-order.ts` covers TRYAGAIN and changes of the routing table.
 */
export class OrderedRetries {
  readonly #client: Client;
  readonly #source: BackendConnection;
  /** The commands that wait for the fence, or `null` if none is in flight. */
  #fenced: Retry[] | null = null;
  /** Number of leading entries of `#fenced` behind which the node has executed a command. */
  #passedCount = 0;
  readonly #bySlot = new Map<number, SlotQueue>();

  constructor(client: Client, source: BackendConnection) {
    this.#client = client;
    this.#source = source;
  }

  add(retry: Retry): void {
    if (this.#fenced !== null) {
      this.#fenced.push(retry);
      return;
    }
    this.#fenced = [retry];
    this.#passedCount = 0;
    const isSent = sendOnce(this.#source, ['PING'], (reply) => this.#start(reply === null));
    if (!isSent) this.#start(true);
  }

  /** Records that the node may have executed a command behind those added so far. */
  noteExecuted(): void {
    this.#passedCount = this.#fenced?.length ?? 0;
  }

  /** @param isLost Set if the connection broke. The later commands may then have run, or been rerouted. */
  #start(isLost: boolean): void {
    const fenced = this.#fenced ?? [];
    const passedCount = this.#passedCount;
    this.#fenced = null;
    for (const [index, retry] of fenced.entries()) {
      if (isLost) retry.onReply(lossReply(this.#source, 'unreachable'), false);
      else if (index < passedCount && retry.request.redirection.isOutage === true) {
        retry.onReply(retry.error, false);
      } else this.#enqueue(retry);
    }
  }

  #enqueue(retry: Retry): void {
    const { command, redirection } = retry.request;
    const slot = redirection.slot ?? findCommandSlot(this.#client.context, command);
    const existing = this.#bySlot.get(slot);
    if (existing !== undefined) existing.retries.push(retry);
    else {
      const queue = { retries: [retry], next: 0 };
      this.#bySlot.set(slot, queue);
      this.#send(slot, queue, retry);
    }
  }

  #send(slot: number, queue: SlotQueue, { request, onReply }: Retry): void {
    const client = this.#client;
    const onDone: ReplyCallback = (reply, isFromPeer, isAbandoned = false) => {
      const next = queue.retries[++queue.next];
      // The rest fails too, or each command of a long pipeline would wait for its own deadline in turn.
      if (next === undefined || isAbandoned) this.#bySlot.delete(slot);
      onReply(reply, isFromPeer);
      if (next === undefined || client.isClosed) return;
      // A retry can fail synchronously, and a long queue would then overflow the stack.
      if (!isAbandoned) queueMicrotask(() => this.#send(slot, queue, next));
      else for (const rest of queue.retries.slice(queue.next)) rest.onReply(reply, false);
    };
    // The command before this one got through, so there is nothing left to wait for.
    const isOver = queue.next > 0 && slot >= 0 && request.redirection.target === null;
    if (isOver) sendToSlotOwner(client, request.command, onDone);
    else followCommand(client, this.#source, request, onDone);
  }
}
