import { type Redirection, parseRedirection } from '../routing/read-redirection.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { BufferingSink, tooLargeReply } from '../request/buffering-sink.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { Client } from '../request/context.ts';
import type { Repeated, ReplyCallback, RetryBudget } from '../request/redirects.ts';

export interface RetryCallbacks {
  readonly onReply: ReplyCallback;
  /** Called if the other proxy redirects the command to a third one. */
  readonly onMoved: (to: Redirection) => void;
}

/**
 * A keyless command for another proxy that has no metadata yet, or for a Redis Cluster node that is loading. The
 * command was not executed, so it is retried until that backend is ready.
 */
export class RetriedCommand extends BufferingSink implements Repeated<Client> {
  /** Tells the connection that the reply may be only one part of what the client receives. */
  readonly isPart = true;
  readonly retryBudget: RetryBudget;
  readonly #source: BackendConnection;
  readonly #command: Buffer;
  readonly #callbacks: RetryCallbacks;

  /** @param source The connection to that proxy. */
  constructor(
    client: Client,
    source: BackendConnection,
    command: Buffer,
    callbacks: RetryCallbacks,
  ) {
    super(client);
    this.retryBudget = client.context.redirects.createRetryBudget(client);
    this.#source = source;
    this.#command = command;
    this.#callbacks = callbacks;
  }

  /** Sends the command to the same backend once more. */
  again(): void {
    const command = this.#command;
    if (this.#source.send(this, command)) return;
    this.#callbacks.onReply(lossReply(this.#source, 'unreachable'), false);
  }

  /** Fails the command at the deadline in `retryBudget`. */
  giveUp(): void {
    const time = `within ${this.client.context.timeouts.deadlines.commandWaitMs} ms`;
    const { address, kind } = this.#source.options;
    const text = kind.isProxy
      ? `proxy ${address} had no backend available`
      : `node ${address} was not ready`;
    this.#callbacks.onReply(errorReply(`CLUSTERDOWN ${text} ${time}`), false, true);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#callbacks.onReply(lossReply(source, loss), false);
  }

  /** Handles the reply, which is `null` if it was too large. A rejection without a target means "still not ready". */
  protected onComplete(): void {
    const { client } = this;
    const { redirects } = client.context;
    const reply = this.buffered.toBuffer();
    this.buffered.discard();
    if (client.isClosed) return;
    const redirection = reply === null ? null : parseRedirection(reply, this.#source.options.kind);
    if (reply === null) {
      this.#callbacks.onReply(tooLargeReply(client.context, 'the reply is'), false);
    } else if (redirection === null) this.#callbacks.onReply(reply, true);
    else if (redirection.target === null) redirects.repeat(this);
    else this.#callbacks.onMoved(redirection);
  }
}
