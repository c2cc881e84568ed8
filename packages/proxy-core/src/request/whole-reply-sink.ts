import { GatheredReply, GatheringRoom } from '../protocol/gathered-reply.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import type { Client, ProxyContext } from './proxy-context.ts';

/** Gathers the whole reply to one command, up to a limit. */
export abstract class GatheringSink implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly client: Client;
  protected readonly gathered: GatheredReply;

  /** `room`: for replies that share a limit. */
  constructor(client: Client, room: GatheringRoom = roomOf(client.context)) {
    this.owner = client.owner;
    this.client = client;
    this.gathered = new GatheredReply(room);
  }

  /** The reply is complete in `gathered`, or was too large. */
  protected abstract onWhole(source: BackendConnection): void;
  /** There will be no reply. */
  protected abstract onLoss(source: BackendConnection, count: number, loss: BackendLoss): void;

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.gathered.add(bytes, start, end);
    if (completed > 0) this.onWhole(source);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    this.gathered.forget();
    this.onLoss(source, count, loss);
  }

  forgetPart(): void {
    this.gathered.forget();
  }
}

/** The memory for what is gathered for one client: as much as may wait for it. */
export function roomOf({ options, loop }: ProxyContext): GatheringRoom {
  return new GatheringRoom(options.outputBytesMax, loop);
}

/** How large a reply may be at this moment. */
export function replyBytesMax({ options, loop }: ProxyContext): number {
  return options.outputBytesMax + loop.spareOutputBytes;
}

/** The error in the place of a reply for which there is no room. `what`: what is too large. */
export function tooLargeReply({ options }: ProxyContext, what: string): Buffer {
  const limit = `${options.outputBytesMax} bytes (output_bytes_max)`;
  return errorReply(
    `ERR ${what} larger than ${limit} and what is left of output_shared_bytes_max together`,
  );
}
