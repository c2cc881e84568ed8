import { type FanOutPart, type Merge, splitBySlot } from '../../protocol/split-command.ts';
import type { GatheringRoom } from '../../protocol/gathered-reply.ts';
import { redirectionOf } from '../../routing/read-redirection.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { followCommand, sendByRoutes } from '../../peers/followed-command.ts';
import { GatheringSink, roomOf, tooLargeReply } from '../../request/whole-reply-sink.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import type { AnsweredClient, Client } from '../../request/proxy-context.ts';
import { timedAlways } from '../../forwarding/timed-call.ts';

/**
 * One command that runs on several servers. Later commands of the client wait until every server has answered;
 * earlier ones go on.
 */
export class FanOutCall {
  readonly client: AnsweredClient;
  readonly #parts: readonly FanOutPart[];
  readonly #finish: Finish;
  readonly #connections: PartConnections;
  readonly #replies: Buffer[] = [];
  /** The memory for the replies of all parts together: as much as may wait for the client. */
  readonly room: GatheringRoom;
  #left: number;

  /** `connections`: one for each part; null: the client's own connections to the servers of its port. */
  constructor(
    client: AnsweredClient,
    parts: readonly FanOutPart[],
    finish: Finish,
    connections: PartConnections | null = null,
  ) {
    this.client = client;
    this.#parts = parts;
    this.#finish = finish;
    this.#connections = connections ?? connectionsTo(client.whole, client.context.groups, parts);
    this.room = roomOf(client.context);
    this.#left = parts.length;
  }

  /** Sends all parts. The client gets one reply. `isDeferred`: that reply was counted as owed before. */
  start(isDeferred = false): void {
    this.#parts.forEach(({ command }, index) => {
      const backend = this.#connections[index] ?? null;
      const sink = new PartSink(this, index);
      if (backend === null) this.#note(index, REPLY_SLOT_DOWN);
      else if (!backend.request(sink, 1, false, command, 0, command.length)) {
        this.#note(index, lossReply(backend, 'unreachable'));
      }
    });
    // The client's input is being read at this moment, so a reply that is known at once must not start reading it
    // again.
    if (this.#left === 0 && isDeferred) this.#finish.later(this.#replies);
    else if (this.#left === 0) this.#finish.atOnce(this.#replies);
    else {
      // Invalidations that a server sends after its part must not overtake the reply.
      this.client.tracking?.hold();
      if (!isDeferred) this.client.deferReply();
    }
  }

  /** One part got its reply. If that is a redirection, the part is sent on. */
  take(index: number, source: BackendConnection, reply: Buffer): void {
    const part = this.#parts[index];
    const isFollowed = source.options.isPeer && part?.isPassedOn !== true;
    const redirection = isFollowed ? redirectionOf(reply) : null;
    if (redirection === null || part === undefined) this.settle(index, reply);
    else {
      followCommand(this.client.whole, source, { command: part.command, redirection }, (last) =>
        this.settle(index, last),
      );
    }
  }

  /**
   * Sends a part again that waited for its server, or only reads. Its slots may be at several servers by now, so each
   * slot gets a command of its own. False: the part can only go as a whole.
   */
  sendBySlot(index: number): boolean {
    const { whole } = this.client;
    const part = this.#parts[index];
    // The values have the form for servers, which other proxies do not expect.
    if (part === undefined || part.keys.length < 2 || whole.context.compression !== null)
      return false;
    const split = splitBySlot(part.command);
    if (split === null) return false;
    const { parts, merge } = split;
    const replies: Buffer[] = [];
    let left = parts.length;
    parts.forEach(({ command }, i) =>
      sendByRoutes(whole, command, (reply) => {
        replies[i] = reply;
        if (--left === 0) this.settle(index, merge(parts, replies));
      }),
    );
    return true;
  }

  /** Keeps the final reply to one part. */
  settle(index: number, reply: Buffer): void {
    this.#note(index, reply);
    if (this.#left > 0) return;
    this.room.end();
    this.#finish.later(this.#replies);
  }

  #note(index: number, reply: Buffer): void {
    this.#replies[index] = reply;
    this.#left--;
  }
}

/** The connection for each part; null: nobody serves its keys. */
export type PartConnections = readonly (BackendConnection | null)[];

/** The client's own connections for the parts. A part's target is an index into `groups`. */
export function connectionsTo(
  client: Client,
  groups: readonly BackendGroup[],
  parts: readonly FanOutPart[],
): PartConnections {
  return parts.map(({ target }) => {
    const group = groups[target];
    return group === undefined ? null : client.backendOf(group);
  });
}

/** What is done with the replies, which come in the order of the parts. */
export interface Finish {
  /** All replies were known when the command was sent, so the client's input must not be started again. */
  atOnce(replies: readonly Buffer[]): void;
  /** The client's reply was deferred. */
  later(replies: readonly Buffer[]): void;
}

/** Sends the parts of a command. `merge` makes one reply of theirs. `connections`: see `FanOutCall`. */
export function sendParts(
  client: Client,
  parts: readonly FanOutPart[],
  merge: Merge,
  connections: PartConnections | null = null,
): void {
  const timed = timedAlways(client, parts[0]?.command ?? null);
  const finish: Finish = {
    atOnce: (replies) => client.reply(merge(parts, replies)),
    later: (replies) => {
      client.replyDeferred(merge(parts, replies));
      timed?.end();
    },
  };
  new FanOutCall(client, parts, finish, connections).start();
}

/**
 * Sends commands for the client's present reply, which has to be deferred in the same turn. The replies come in the
 * order of the parts.
 */
export function repliesTo(
  client: AnsweredClient,
  parts: readonly FanOutPart[],
  connections: PartConnections | null = null,
): Promise<readonly Buffer[]> {
  return new Promise((resolve) => {
    new FanOutCall(client, parts, { atOnce: resolve, later: resolve }, connections).start(true);
  });
}

class PartSink extends GatheringSink {
  readonly isPart = true;
  readonly #call: FanOutCall;
  readonly #index: number;

  constructor(call: FanOutCall, index: number) {
    super(call.client.whole, call.room);
    this.#call = call;
    this.#index = index;
  }

  replan(): boolean {
    this.gathered.forget();
    return this.#call.sendBySlot(this.#index);
  }

  protected onWhole(source: BackendConnection): void {
    this.#call.take(this.#index, source, this.gathered.whole() ?? this.#tooLarge());
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#call.settle(this.#index, lossReply(source, loss));
  }

  #tooLarge(): Buffer {
    return tooLargeReply(this.client.context, 'the replies of all servers together are');
  }
}
