import { ReplyStream, scanReply } from '@undermoon/resp';
import { parseRedirection } from '../routing/read-redirection.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { followCommand, type RedirectedRequest } from './followed-command.ts';
import { CLIENTS_OVER_OUTPUT } from '../stats/loop-counters.ts';
import type { Client, FinishReply } from '../request/proxy-context.ts';

const ERROR_MARKER = 0x2d;

/** A batch of commands that were sent together and still have replies pending. */
interface CommandBatch {
  /** The commands, or `null` if they were not retained. */
  readonly bytes: Buffer | null;
  /** The offset of the first command that has not been scanned past yet. */
  start: number;
  /** Number of commands from `start` on whose replies have arrived. */
  skipped: number;
  /** Number of pending replies. */
  pending: number;
  /** If set, redirects are returned to the client instead of being followed. */
  readonly isPassedOn: boolean;
}

/** Complete replies, or part of one, queued behind the reply to a redirected command. */
interface QueuedReply {
  /** `null` while the redirected command is still in flight. */
  bytes: Buffer | null;
  readonly count: number;
}

/**
 * Receives another proxy's replies for one client. Commands are retained until their replies arrive, so that
 * redirects can be followed. Replies after a redirect are queued to preserve the order. All others are relayed
 * immediately.
 */
export class FollowedReplies implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly #client: Client;
  #batches: CommandBatch[] = [];
  #firstBatch = 0;
  /** Finds the end of a reply that spans several reads. */
  #stream = new ReplyStream();
  /** The parts of an incomplete error reply. It is buffered because it may turn out to be a redirect. */
  #errorParts: Buffer[] = [];
  #queue: QueuedReply[] = [];
  #queuedBytes = 0;

  constructor(client: Client) {
    this.owner = client.owner;
    this.#client = client;
  }

  get isIdle(): boolean {
    return this.#batches.length === 0 && this.#queue.length === 0;
  }

  /** Retains `bytes[start, end)`, the `count` commands that were just sent. */
  keep(bytes: Buffer, start: number, end: number, count: number): void {
    const { redirects, options } = this.#client.context;
    const fits = redirects.keptBytes + end - start <= options.redirectBytesMax;
    const kept = fits ? Buffer.from(bytes.subarray(start, end)) : null;
    if (kept !== null) redirects.keptBytes += kept.length;
    this.#batches.push({ bytes: kept, start: 0, skipped: 0, pending: count, isPassedOn: false });
  }

  passOn(count: number): void {
    this.#batches.push({ bytes: null, start: 0, skipped: 0, pending: count, isPassedOn: true });
  }

  take(
    source: BackendConnection,
    { reply, command }: { readonly reply: Buffer; readonly command: Buffer | null },
    finish: FinishReply,
  ): void {
    const redirection = command === null ? null : parseRedirection(reply);
    if (redirection === null || command === null) this.#relay(source, finish(reply, true), 1);
    else this.#follow(source, { command, redirection }, finish);
  }

  lose(source: BackendConnection, loss: BackendLoss): void {
    if (this.#queue.length === 0) this.#client.onReplyLoss(source, 1, loss, false);
    else this.#relay(source, lossReply(source, loss), 1);
  }

  /** Discards the last command, because it is being rerouted. */
  discardLastCommand(): void {
    const batch = this.#batches.at(-1);
    if (batch === undefined || --batch.pending > 0) return;
    if (batch.bytes !== null) this.#client.context.redirects.keptBytes -= batch.bytes.length;
    this.#batches.pop();
    if (this.#batches.length > this.#firstBatch) return;
    this.#batches = [];
    this.#firstBatch = 0;
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    let from = start;
    let pos = start;
    let completeCount = 0;
    for (let i = 0; i < completed; i++) {
      const isError = this.#stream.isActive
        ? this.#errorParts.length > 0
        : bytes[pos] === ERROR_MARKER;
      const next = this.#stream.isActive
        ? this.#stream.feed(bytes, pos, end)
        : scanReply(bytes, pos, end);
      if (isError) {
        if (pos > from) this.#relay(source, bytes.subarray(from, pos), completeCount);
        this.#errorParts.push(bytes.subarray(pos, next));
        this.#handleError(source);
        from = next;
        completeCount = 0;
      } else {
        this.#advance();
        completeCount++;
      }
      pos = next;
    }
    this.#handleRemainder(source, bytes, from, pos, end, completeCount);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    const isPassedInPart = isCut && this.#errorParts.length === 0;
    this.#stream = new ReplyStream();
    this.#errorParts = [];
    for (let i = 0; i < count; i++) this.#advance();
    if (this.#queue.length === 0) this.#client.onReplyLoss(source, count, loss, isPassedInPart);
    else if (isPassedInPart) this.#client.destroy();
    else {
      const error = lossReply(source, loss);
      for (let i = 0; i < count; i++) this.#relay(source, error, 1);
    }
  }

  /** Relays the complete replies in `bytes[from, pos)`, plus the start of the next reply unless it is an error. */
  #handleRemainder(
    source: BackendConnection,
    bytes: Buffer,
    from: number,
    pos: number,
    end: number,
    completeCount: number,
  ): void {
    let until = pos;
    if (pos < end) {
      const isError = this.#stream.isActive
        ? this.#errorParts.length > 0
        : bytes[pos] === ERROR_MARKER;
      this.#stream.feed(bytes, pos, end);
      if (isError) this.#errorParts.push(Buffer.from(bytes.subarray(pos, end)));
      else until = end;
    }
    if (until === from) return;
    if (this.#queue.length === 0)
      this.#client.onReplyBytes(source, bytes, from, until, completeCount);
    else this.#relay(source, bytes.subarray(from, until), completeCount);
  }

  #handleError(source: BackendConnection): void {
    const [part = NOTHING, ...more] = this.#errorParts;
    const reply = more.length === 0 ? part : Buffer.concat([part, ...more]);
    this.#errorParts = [];
    const isPassedOn = this.#batches[this.#firstBatch]?.isPassedOn === true;
    const redirection = isPassedOn ? null : parseRedirection(reply);
    const command = redirection === null ? null : this.#getCurrentCommand();
    this.#advance();
    if (redirection === null) this.#relay(source, reply, 1);
    else if (command === null) this.#relay(source, NOT_KEPT, 1);
    else this.#follow(source, { command, redirection });
  }

  #follow(
    source: BackendConnection,
    request: RedirectedRequest,
    finish: FinishReply = keepUnchanged,
  ): void {
    const client = this.#client;
    if (client.isClosed) return;
    const placeholder: QueuedReply = { bytes: null, count: 1 };
    this.#queue.push(placeholder);
    // Block the client's later commands, so that they cannot overtake the redirected one.
    if (this.#queue.length === 1) client.afterReplies(doNothing);
    // An invalidation must not arrive before the value that it invalidates.
    client.tracking?.hold();
    followCommand(client, source, request, (reply, isFromPeer) => {
      const bytes = finish(reply, isFromPeer);
      placeholder.bytes = bytes;
      this.#queuedBytes += bytes.length;
      this.#release(source);
    });
  }

  /** Returns the command that the current reply belongs to, or `null` if it was not retained. */
  #getCurrentCommand(): Buffer | null {
    const batch = this.#batches[this.#firstBatch];
    if (batch === undefined || batch.bytes === null) return null;
    const { scanner } = this.#client.context.loop;
    const { bytes } = batch;
    for (; batch.skipped > 0; batch.skipped--)
      batch.start = scanner.scan(bytes, batch.start, bytes.length);
    const end = scanner.scan(bytes, batch.start, bytes.length);
    return Buffer.from(bytes.subarray(batch.start, end));
  }

  #advance(): void {
    const batch = this.#batches[this.#firstBatch];
    if (batch === undefined) return;
    batch.skipped++;
    if (--batch.pending > 0) return;
    if (batch.bytes !== null) this.#client.context.redirects.keptBytes -= batch.bytes.length;
    this.#firstBatch++;
    if (this.#firstBatch < this.#batches.length && this.#firstBatch < COMPACTION_THRESHOLD) return;
    this.#batches = this.#batches.slice(this.#firstBatch);
    this.#firstBatch = 0;
  }

  /** Relays or queues replies. `bytes` is valid only during the call. */
  #relay(source: BackendConnection, bytes: Buffer, count: number): void {
    const client = this.#client;
    if (this.#queue.length === 0) {
      client.onReplyBytes(source, bytes, 0, bytes.length, count);
      return;
    }
    if (client.isClosed) return;
    this.#queue.push({ bytes: Buffer.from(bytes), count });
    this.#queuedBytes += bytes.length;
    const { counters, logger, options } = client.context;
    if (this.#queuedBytes <= options.outputBytesMax) return;
    logger.warn(
      { client: client.peer },
      'client closed: output limit reached while following a redirect',
    );
    counters[CLIENTS_OVER_OUTPUT] = (counters[CLIENTS_OVER_OUTPUT] ?? 0) + 1;
    client.destroy();
  }

  #release(source: BackendConnection): void {
    const next = this.#queue.findIndex(({ bytes }) => bytes === null);
    const due = this.#queue.slice(0, next < 0 ? this.#queue.length : next);
    this.#queue = this.#queue.slice(due.length);
    for (const { bytes, count } of due) {
      if (bytes === null) continue;
      this.#queuedBytes -= bytes.length;
      this.#client.onReplyBytes(source, bytes, 0, bytes.length, count);
    }
    this.#client.context.loop.output.flush();
  }
}

export class PeerReplies {
  readonly #client: Client;
  readonly #byBackend = new Map<BackendConnection, FollowedReplies>();

  constructor(client: Client) {
    this.#client = client;
  }

  of(backend: BackendConnection): FollowedReplies {
    return this.#byBackend.get(backend) ?? this.#add(backend);
  }

  #add(backend: BackendConnection): FollowedReplies {
    for (const [other, replies] of this.#byBackend) {
      if (other.state === 'closed' && replies.isIdle) this.#byBackend.delete(other);
    }
    const added = new FollowedReplies(this.#client);
    this.#byBackend.set(backend, added);
    return added;
  }
}

const NOTHING = Buffer.alloc(0);
const COMPACTION_THRESHOLD = 1024;
/** The error for a redirected command that cannot be retried because it was not retained. */
export const NOT_KEPT: Buffer = errorReply(
  'TRYAGAIN the slot has migrated and the command was not buffered for a retry (redirect_bytes_max)',
);

function keepUnchanged(reply: Buffer): Buffer {
  return reply;
}

function doNothing(): void {}
