// Sends the parts of one client command to several backends, and collects their replies for merging. A part is an
// encoded command with a target.
import { SLOT_NONE } from '@undermoon/commands';
import type { FanOutPart, Merge } from '../../protocol/split-command.ts';
import type { ReplyBudget } from '../../protocol/buffered-reply.ts';
import { parseRedirection } from '../../routing/read-redirection.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { followCommand } from '../../peers/followed-command.ts';
import { isAmbiguousError } from '../../peers/script-envelope.ts';
import { BufferingSink, createReplyBudget, tooLargeReply } from '../../request/buffering-sink.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import type { LocalClient, Client } from '../../request/context.ts';
import { isPeerProxy } from '../../forwarding/escaped-errors.ts';
import { startFanOutTimer } from '../../forwarding/timed-call.ts';

/**
 * A command that runs on several servers. The client's later commands wait until every server has replied; earlier
 * ones are unaffected.
 */
export class FanOutCall {
  readonly client: LocalClient;
  readonly #parts: readonly FanOutPart[];
  readonly #finish: Finish;
  readonly #connections: PartConnections;
  readonly #replies: Buffer[] = [];
  /** The memory budget shared by the replies to all parts. It equals the client's output limit. */
  readonly budget: ReplyBudget;
  /** The number of parts without a final reply. `#finish` is called when it reaches 0. */
  #remaining: number;

  /** @param connections One per part. Defaults to the client's usual connections to the servers of its port. */
  constructor(
    client: LocalClient,
    parts: readonly FanOutPart[],
    finish: Finish,
    connections: PartConnections | null = null,
  ) {
    this.client = client;
    this.#parts = parts;
    this.#finish = finish;
    this.#connections =
      connections ?? getPartConnections(client.underlying, client.context.groups, parts);
    this.budget = createReplyBudget(client.context);
    this.#remaining = parts.length;
  }

  /**
   * Sends all parts. The client gets a single reply.
   * @param isDeferred Set if the caller has already deferred that reply.
   */
  start(isDeferred = false): void {
    this.#parts.forEach(({ command }, index) => {
      const backend = this.#connections[index] ?? null;
      const sink = new PartSink(this, index);
      if (backend === null) this.#record(index, REPLY_SLOT_DOWN);
      else if (!backend.send(sink, command)) {
        this.#record(index, lossReply(backend, 'unreachable'));
      }
    });
    // This runs while the client's input is being dispatched, so a synchronous reply must not re-enter the
    // dispatch.
    if (this.#remaining === 0 && isDeferred) this.#finish.later(this.#replies);
    else if (this.#remaining === 0) this.#finish.atOnce(this.#replies);
    else {
      // Invalidations that a server sends after its part must not overtake the merged reply.
      this.client.tracking?.hold();
      if (!isDeferred) this.client.deferReply();
    }
  }

  /** Handles the reply to one part, following redirects. */
  onPartReply(index: number, source: BackendConnection, reply: Buffer): void {
    const part = this.#parts[index];
    // Only other proxies and Redis Cluster nodes redirect. With `isPassedOn`, a redirect is the part's final reply. So
    // is an ambiguous error: a script may have returned it, and must not run twice.
    const isFollowed = source.options.kind.redirects && part?.isPassedOn !== true;
    const redirection = isFollowed ? parseRedirection(reply, source.options.kind) : null;
    if (
      redirection === null ||
      part === undefined ||
      isAmbiguousError(this.client.context, source, part.command)
    ) {
      this.settle(index, reply);
    } else {
      followCommand(
        this.client.underlying,
        source,
        { command: part.command, redirection },
        (last) => this.settle(index, last),
      );
    }
  }

  /** Records the final reply to one part. */
  settle(index: number, reply: Buffer): void {
    this.#record(index, reply);
    if (this.#remaining > 0) return;
    this.budget.end();
    this.#finish.later(this.#replies);
  }

  #record(index: number, reply: Buffer): void {
    this.#replies[index] = reply;
    this.#remaining--;
  }
}

/** The connection for each part, or `null` where no server owns the keys. */
export type PartConnections = readonly (BackendConnection | null)[];

/** Returns the client's connection for each part. */
export function getPartConnections(
  client: Client,
  groups: readonly BackendGroup[],
  parts: readonly FanOutPart[],
): PartConnections {
  return parts.map(({ target, slot = SLOT_NONE }) => {
    const group = groups[target];
    return group === undefined ? null : client.getBackend(group, slot);
  });
}

/** Completion callbacks. Replies are in the order of the parts. */
export interface Finish {
  /** Called if all replies were available synchronously. Must not resume the client's input. */
  atOnce(replies: readonly Buffer[]): void;
  /** Called if the client's reply was deferred. */
  later(replies: readonly Buffer[]): void;
}

/** Sends the parts of a command and replies with the result of `merge`. See `FanOutCall` for `connections`. */
export function sendParts(
  client: Client,
  parts: readonly FanOutPart[],
  merge: Merge,
  connections: PartConnections | null = null,
): void {
  const timed = startFanOutTimer(client, parts[0]?.command ?? null);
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
 * Sends `parts` and resolves with their replies, in order. The caller must defer the client's reply in the same
 * event loop turn.
 */
export function fetchReplies(
  client: LocalClient,
  parts: readonly FanOutPart[],
  connections: PartConnections | null = null,
): Promise<readonly Buffer[]> {
  return new Promise((resolve) => {
    new FanOutCall(client, parts, { atOnce: resolve, later: resolve }, connections).start(true);
  });
}

/** Buffers the reply to one part, and passes it to the `FanOutCall` when it is complete. */
class PartSink extends BufferingSink {
  readonly isPart = true;
  /** True for the cluster's own commands, which the metrics leave out. Those of another proxy's clients do count. */
  readonly isInternal: boolean;
  readonly #call: FanOutCall;
  readonly #index: number;

  constructor(call: FanOutCall, index: number) {
    super(call.client.underlying, call.budget);
    this.isInternal = call.client.session.isInternal && !isPeerProxy(call.client.underlying);
    this.#call = call;
    this.#index = index;
  }

  protected onComplete(source: BackendConnection): void {
    this.#call.onPartReply(this.#index, source, this.buffered.toBuffer() ?? this.#tooLarge());
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#call.settle(this.#index, lossReply(source, loss));
  }

  #tooLarge(): Buffer {
    return tooLargeReply(this.client.context, 'the combined replies of all servers are');
  }
}
