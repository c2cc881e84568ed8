import { type Redirection, redirectionOf } from '../routing/read-redirection.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { GatheringSink, tooLargeReply } from '../request/whole-reply-sink.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { Client, Patience, Repeated } from '../request/proxy-context.ts';

/** Gets the final reply to a command. `isFromPeer`: whether another proxy sent it. */
export type TakeReply = (reply: Buffer, isFromPeer: boolean) => void;

export interface RepeatedEnd {
  readonly onReply: TakeReply;
  /** The other proxy has found out that a third one has the keys. */
  readonly onMoved: (to: Redirection) => void;
}

/**
 * A command without keys for another proxy that was just restarted and knows no server yet. Nothing was executed, so
 * the proxy is asked again until it has its metadata.
 */
export class RepeatedCommand extends GatheringSink implements Repeated {
  readonly isPart = true;
  readonly patience: Patience;
  readonly #source: BackendConnection;
  readonly #command: Buffer;
  readonly #end: RepeatedEnd;

  /** `source`: the connection to that proxy. */
  constructor(client: Client, source: BackendConnection, command: Buffer, end: RepeatedEnd) {
    super(client);
    this.patience = client.context.redirects.patienceOf(client);
    this.#source = source;
    this.#command = command;
    this.#end = end;
  }

  again(): void {
    const command = this.#command;
    if (this.#source.request(this, 1, false, command, 0, command.length)) return;
    this.#end.onReply(lossReply(this.#source, 'unreachable'), false);
  }

  giveUp(): void {
    const { redirectTimeoutMs } = this.client.context.options;
    const time = `within ${redirectTimeoutMs} ms (redirect_timeout_ms)`;
    const { address } = this.#source.options;
    this.#end.onReply(errorReply(`CLUSTERDOWN proxy ${address} knew no server ${time}`), false);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#end.onReply(lossReply(source, loss), false);
  }

  protected onWhole(): void {
    const { client } = this;
    const { redirects } = client.context;
    const reply = this.gathered.whole();
    this.gathered.forget();
    if (client.isClosed) return;
    const redirection = reply === null ? null : redirectionOf(reply);
    if (reply === null) {
      this.#end.onReply(tooLargeReply(client.context, 'the reply is'), false);
    } else if (redirection === null) this.#end.onReply(reply, true);
    else if (redirection.named === null) redirects.repeat(this);
    else this.#end.onMoved(redirection);
  }
}
