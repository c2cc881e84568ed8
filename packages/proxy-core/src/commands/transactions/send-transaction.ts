// Sends a queued transaction to a single backend, and follows its redirects. That backend is a Redis server, a Redis
// Cluster node, or another proxy. `split-exec.ts` handles several backends.
import { encodeCommand } from '@undermoon/resp';
import type { Redirection } from '../../routing/read-redirection.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { Transaction } from '../../session/transaction.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { ExecCall, type ExecOwner } from './exec-call.ts';
import type { Client } from '../../request/context.ts';
import type {
  FollowingSink,
  RetryBudget,
  Redirected,
  ReservedSink,
} from '../../request/redirects.ts';
import { prepareScripts } from '../../forwarding/prepare-scripts.ts';
import { ensureScriptLoaded } from '../../forwarding/script-loading.ts';
import { getCompression } from '../../forwarding/compressed-values.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import type { BackendKind } from '../../routing/backend-kind.ts';
import { sendAsking } from '../../backend/reply-text.ts';

const MULTI = encodeCommand(['MULTI']);
/** The reply to EXEC if compression was enabled or disabled after values were queued. */
export const REPLY_OTHER_COMPRESSION: Buffer = errorReply(
  'EXECABORT Transaction discarded because compression was enabled or disabled before EXEC.',
);
const EXEC = encodeCommand(['EXEC']);

/** Sends a transaction to the server of `group`. Returns `false` if that server is known to be unreachable. */
export function sendTransaction(
  client: Client,
  transaction: Transaction,
  group: BackendGroup,
  backend: BackendConnection,
): boolean {
  const owner = new FollowedExec(client, transaction, backend);
  const isAsking = client.watching?.isAsking === true;
  if (!send(client, transaction, { group, backend, owner, isAsking })) return false;
  client.expectReplies(backend);
  return true;
}

/**
 * Checks whether a transaction can be in flight together with the client's other commands, although its backend may
 * redirect it. A Redis Cluster node could reject it and execute the next command for the same key.
 */
export function canPipeline(client: Client, transaction: Transaction, kind: BackendKind): boolean {
  return kind.isProxy && !transaction.hasSeveralSlots && isPlain(client, transaction);
}

/** Checks that a transaction has keys, and nothing that the client's next command could depend on or overtake. */
export function isPlain({ watching, tracking }: Client, transaction: Transaction): boolean {
  const { isForAll, locals, scripts, slot } = transaction;
  const hasExtras = isForAll || locals.length + scripts.length > 0;
  return slot >= 0 && !hasExtras && watching === null && tracking === null;
}

interface Route {
  readonly group: BackendGroup;
  readonly backend: BackendConnection;
  readonly owner: ExecOwner;
  /** True if ASKING must precede the transaction, because a Redis Cluster node is still importing its slot. */
  readonly isAsking: boolean;
}

/**
 * Checks whether the transaction must be sent as one UMCTL TRANSACTION. Other proxies accept MULTI … EXEC for a
 * single slot only.
 */
export function isPacked(transaction: Transaction, { options }: BackendConnection): boolean {
  return options.kind.isProxy && (transaction.hasSeveralSlots || transaction.watchesOtherSlot);
}

/** Writes the whole transaction to `backend`. Returns `false` if the connection does not accept it. */
function send(
  client: Client,
  transaction: Transaction,
  { group, backend, owner, isAsking }: Route,
): boolean {
  for (const digest of transaction.scripts) ensureScriptLoaded(client, group, backend, digest);
  // This may load scripts, so it precedes MULTI.
  const commands = encodeQueued(client, transaction, { group, backend }, transaction.body);
  // The connection refuses writes that no replica would acknowledge. That must be known before MULTI is sent.
  if (backend.refuses(commands)) return false;
  // Sends CLIENT CACHING if the client has sent it for this transaction.
  client.tracking?.announceCaching(backend);
  if (isPacked(transaction, backend)) {
    return request(
      backend,
      new ExecCall(client, transaction, 'packed', owner),
      1,
      transaction.packed,
    );
  }
  const call = new ExecCall(client, transaction, 'multi', owner);
  // ASKING lasts until the end of a transaction that follows it.
  if (isAsking) sendAsking(backend);
  // If the connection accepts MULTI it accepts the rest, because all are written synchronously.
  if (!request(backend, call, 1, MULTI)) return false;
  if (transaction.forwardedCount > 0) request(backend, call, transaction.forwardedCount, commands);
  request(backend, call, 1, EXEC);
  return true;
}

/**
 * Returns queued commands in the form that `backend` needs. It depends on whether that is a server or another proxy,
 * which can change until the commands are sent.
 */
export function encodeQueued(
  client: Client,
  { hasScripts }: Transaction,
  { group, backend }: Pick<Route, 'group' | 'backend'>,
  commands: Buffer,
): Buffer {
  return hasScripts ? prepareScripts(client, group, backend, commands) : commands;
}

/** Sends `count` commands. Their replies are not merged with earlier ones, so `call` gets that of EXEC separately. */
function request(
  backend: BackendConnection,
  call: ExecCall,
  count: number,
  bytes: Buffer,
): boolean {
  return backend.request(call, count, false, bytes, 0, bytes.length);
}

/**
 * Delivers the reply to a transaction and follows its redirects. A backend runs either all of it or, if it redirects
 * any command, none of it. A transaction for a local server can be redirected too, once it has been resent to another
 * proxy.
 */
class FollowedExec implements Redirected<Client>, ExecOwner {
  readonly client: Client;
  /** The connection on which the client expects the reply. */
  readonly #replyConnection: BackendConnection;
  readonly #transaction: Transaction;
  /**
   * Where the reply to EXEC goes:
   * - `null`: it is delivered in line with the replies to the client's other commands on the connection.
   * - The client itself: the backend may redirect, and the transaction is the client's only request in flight.
   * - `#reserved`: the transaction was pipelined and has been redirected.
   */
  #output: ReplySink | null;
  /** Keeps the place of a redirected, pipelined transaction among the client's replies. Otherwise `null`. */
  #reserved: ReservedSink | null = null;
  /** Limits how long redirects are followed. `null` until the first retry needs it. */
  #retryBudget: RetryBudget | null = null;

  constructor(client: Client, transaction: Transaction, replyConnection: BackendConnection) {
    this.client = client;
    this.#replyConnection = replyConnection;
    this.#transaction = transaction;
    const { kind } = replyConnection.options;
    this.#output = kind.redirects && !canPipeline(client, transaction, kind) ? client : null;
  }

  get slots(): Iterable<number> {
    return this.#transaction.slots;
  }

  get retryBudget(): RetryBudget {
    return (this.#retryBudget ??= this.client.context.redirects.createRetryBudget(this.client));
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.#output !== null)
      this.#output.onReplyBytes(this.#replyConnection, bytes, start, end, completed);
    else if (source.options.kind.redirects)
      this.#getSink(source).relay(source, bytes, start, end, completed, this.#transaction.slot);
    else this.client.onReplyBytes(source, bytes, start, end, completed);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    if (this.#output === null) this.#getSink(source).onReplyLoss(source, count, loss, isCut);
    else this.#output.onReplyLoss(this.#replyConnection, count, loss, isCut);
  }

  /** Returns the sink that keeps the client's replies from `source` in order while some of them are redirected. */
  #getSink(source: BackendConnection): FollowingSink {
    return this.client.context.redirects.getSink(this.client, source);
  }

  onRedirected(source: BackendConnection, redirection: Redirection): void {
    const { client } = this;
    if (this.#output === null) return this.#retryInOrder(source, redirection);
    // The slot has migrated away from the server that watched the keys.
    if (this.#isWatched) this.reject(encodeClientReply(client, (writer) => writer.nullArray()));
    else if (!client.isClosed) client.context.redirects.follow(this, source.options, redirection);
  }

  /** Retries a pipelined transaction, after reserving the position of its reply among the client's other replies. */
  #retryInOrder(source: BackendConnection, redirection: Redirection): void {
    const { client } = this;
    if (client.isClosed) return;
    const { redirects } = client.context;
    // Runs when it is this retry's turn. `usesTable` means that the redirect is outdated, so the routing table decides.
    const start = (output: ReservedSink, usesTable: boolean): void => {
      this.#output = this.#reserved = output;
      if (usesTable) redirects.again(this);
      else redirects.follow(this, source.options, redirection);
    };
    this.#getSink(source).reserve(source, [...this.slots], redirection, start);
  }

  /** Routes an unexecuted transaction again. Returns `false` to leave a pipelined one to its connection. */
  onUnsent(): boolean {
    if (this.#output === null) return false;
    const { client } = this;
    const { redirects } = client.context;
    // Restart the redirect deadline: time spent waiting for a server does not count against it.
    this.#retryBudget = null;
    if (this.#isWatched) this.reject(encodeClientReply(client, (writer) => writer.nullArray()));
    else redirects.again(this);
    return true;
  }

  /**
   * True if this transaction depends on a WATCH. A pipelined transaction never does: if the client is watching keys by
   * now, it does so for its next transaction.
   */
  get #isWatched(): boolean {
    return this.#output === this.client && this.client.watching !== null;
  }

  /** Sends the transaction again after a redirect. `isAsking` puts ASKING in front of it. */
  retry(group: BackendGroup, isAsking = false): void {
    const backend = this.client.getBackend(group, group.pickSlot(this.slots));
    const { compression, slot } = this.#transaction;
    const isStored =
      !backend.options.kind.decompressesValues &&
      getCompression(this.client.context, slot) !== null;
    // The values were queued for a peer, uncompressed, but this local server stores compressed values. `compression` is
    // `undefined` if no command has values.
    if (isStored && compression !== undefined) this.#fail(REPLY_OTHER_COMPRESSION);
    else if (!send(this.client, this.#transaction, { group, backend, owner: this, isAsking })) {
      this.#fail(lossReply(backend, 'unreachable'));
    }
  }

  /** Gives up and answers EXEC with `reply`. Unlike `#fail`, this also fails the retries that wait behind this one. */
  reject(reply: Buffer): void {
    if (this.#reserved === null) this.#fail(reply);
    else this.#reserved.abandon(reply);
  }

  #fail(reply: Buffer): void {
    this.onReplyBytes(this.#replyConnection, reply, 0, reply.length, 1);
    this.client.context.loop.output.flush();
  }
}
