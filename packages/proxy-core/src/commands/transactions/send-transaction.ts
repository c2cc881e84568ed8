import { encodeCommand } from '@undermoon/resp';
import type { Redirection } from '../../routing/read-redirection.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { Transaction } from '../../session/transaction.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { ExecCall, type ExecOwner } from './exec-call.ts';
import type { Client, Patience, Redirected } from '../../request/proxy-context.ts';
import { loadInto } from '../../forwarding/script-loading.ts';
import { compressionOf } from '../../forwarding/compressed-values.ts';
import { written } from '../../request/encode-reply.ts';
import { lossReply } from '../../backend/loss-reply.ts';

const MULTI = encodeCommand(['MULTI']);
/** The error for EXEC if values were queued while compression was switched on or off. */
export const REPLY_OTHER_COMPRESSION: Buffer = errorReply(
  'EXECABORT Transaction discarded because compression was switched on or off meanwhile.',
);
const EXEC = encodeCommand(['EXEC']);

/** Sends a transaction to the server of `group`. False: that server is known to be unreachable. */
export function sendTransaction(
  client: Client,
  transaction: Transaction,
  group: BackendGroup,
  backend: BackendConnection,
): boolean {
  const owner = backend.options.isPeer ? new PeerExec(client, transaction, backend) : null;
  if (!send(client, transaction, { group, backend, owner })) return false;
  client.owe(backend);
  return true;
}

interface Way {
  readonly group: BackendGroup;
  readonly backend: BackendConnection;
  readonly owner: ExecOwner | null;
}

/**
 * Whether the transaction is sent as one UMCTL TRANSACTION. Another proxy accepts single commands only for keys of
 * one slot.
 */
export function isPacked(transaction: Transaction, { options }: BackendConnection): boolean {
  return options.isPeer && transaction.hasSeveralSlots;
}

function send(client: Client, transaction: Transaction, { group, backend, owner }: Way): boolean {
  for (const digest of transaction.scripts) loadInto(client, group, backend, digest);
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
  // If the connection accepts the first command, it accepts the others too, because nothing comes between them.
  if (!request(backend, call, 1, MULTI)) return false;
  if (transaction.forwardedCount > 0) {
    request(backend, call, transaction.forwardedCount, transaction.body);
  }
  request(backend, call, 1, EXEC);
  return true;
}

function request(
  backend: BackendConnection,
  call: ExecCall,
  count: number,
  bytes: Buffer,
): boolean {
  return backend.request(call, count, false, bytes, 0, bytes.length);
}

/** A transaction that another proxy runs: either all of it or, if it redirects any command, nothing. */
class PeerExec implements Redirected, ExecOwner {
  readonly client: Client;
  readonly slots: Iterable<number>;
  patience: Patience;
  readonly owedBy: BackendConnection;
  readonly #transaction: Transaction;

  constructor(client: Client, transaction: Transaction, owedBy: BackendConnection) {
    this.client = client;
    this.slots = transaction.slots;
    this.patience = client.context.redirects.patienceOf(client);
    this.owedBy = owedBy;
    this.#transaction = transaction;
  }

  onRedirected(source: BackendConnection, redirection: Redirection): void {
    const { client } = this;
    // The slot moved away from the server that watched the keys.
    if (client.watching !== null) this.refuse(written(client, (writer) => writer.nullArray()));
    else if (!client.isClosed) client.context.redirects.follow(this, source.options, redirection);
  }

  onUnsent(): void {
    const { client } = this;
    const { redirects } = client.context;
    // The time that it waited for a server does not count as time that proxies disagreed.
    this.patience = redirects.patienceOf(client);
    if (client.watching === null) redirects.again(this);
    else this.refuse(written(client, (writer) => writer.nullArray()));
  }

  retry(group: BackendGroup): void {
    const backend = this.client.backendOf(group);
    const { compression, slot } = this.#transaction;
    const isStored = !backend.options.isPeer && compressionOf(this.client.context, slot) !== null;
    // The values were compressed, or not, as the first proxy needs them.
    if (isStored && compression !== undefined) this.refuse(REPLY_OTHER_COMPRESSION);
    else if (!send(this.client, this.#transaction, { group, backend, owner: this })) {
      this.refuse(lossReply(backend, 'unreachable'));
    }
  }

  refuse(reply: Buffer): void {
    this.client.onReplyBytes(this.owedBy, reply, 0, reply.length, 1);
    this.client.context.loop.output.flush();
  }
}
