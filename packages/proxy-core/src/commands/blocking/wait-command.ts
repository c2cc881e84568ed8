import { MARK_CHANNEL_PREFIX } from '@undermoon/migration/internal';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import { mergeByMinimum } from '../../protocol/minimum-reply.ts';
import {
  type DedicatedConnection,
  type DedicatedConnectionHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import { isForcedUnblock, unblockClient } from '../../backend/unblock-client.ts';
import type { Blocking } from '../../request/client.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { sendTextCommand, ReplyText } from '../../backend/reply-text.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { getServerKind } from '../../routing/backend-kind.ts';

const LINE_END = '\r\n';

// WAIT only covers the writes of its own connection. This dummy write advances the connection's replication offset
// past all earlier writes.
const MARK_OFFSET: readonly string[] = ['PUBLISH', `${MARK_CHANNEL_PREFIX}wait`, ''];

const MARK_DENIED = `-NOPERM WAIT requires that the proxy's user on the servers may PUBLISH to ${MARK_OFFSET[1]}`;

// A Redis Cluster node does not replicate PUBLISH. Restoring an empty list of functions is replicated, needs no key and
// changes nothing. The payload is only the RDB version (10) and the checksum.
const MARK_NODE_OFFSET = ['FUNCTION', 'RESTORE', Buffer.from('0a005d9b5c400f7fa2da', 'hex')];

/**
 * Runs WAIT or WAITAOF. The client may have written to any server behind the proxy, so the command goes to all of
 * them and the client gets the minimum.
 * @param timeoutMs The server-side timeout, or `null` if the command may block forever.
 */
export function waitForReplicas(client: Client, command: Buffer, timeoutMs: number | null): void {
  const { context, session } = client;
  const servers = listWrittenServers(context);
  if (servers.length === 0) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const call = new WaitCall(client, timeoutMs);
  for (const { address } of servers) {
    const reservation = context.dedicated.acquire(address, session.protocol, 0, call);
    if (reservation !== null) call.reservations.push(reservation);
  }
  if (call.reservations.length === servers.length) call.begin(command);
  else {
    call.releaseConnections();
    client.reply(REPLY_NO_CONNECTION);
  }
}

/** Leaves out a master that has just joined a Redis Cluster: it has none of the writes, and often no replicas yet. */
function listWrittenServers({ servers, table }: ProxyContext): readonly BackendGroup[] {
  if (!getServerKind(table).redirects) return servers;
  return servers.filter((group, i) => group.isRedirectTarget || table.slots.includes(i));
}

/** Advances the connection's replication offset. If that fails, `onError` gets the reply for the client. */
function markOffset(connection: BackendConnection, onError: (reply: string) => void): void {
  if (connection.options.kind.sharesMessages) {
    sendTextCommand(connection, MARK_NODE_OFFSET, (text) => {
      // Before Redis 7, which added functions, every command advanced the offset.
      if (text?.startsWith('-') !== true || text.startsWith('-ERR unknown command')) return;
      onError(`${text} (WAIT needs FUNCTION RESTORE on ${connection.options.address})`);
    });
  } else {
    sendTextCommand(connection, MARK_OFFSET, (text) => {
      if (text?.startsWith('-NOPERM') === true) onError(MARK_DENIED);
    });
  }
}

class WaitCall implements Blocking, DedicatedConnectionHolder {
  readonly isBlocking = true;
  readonly timeoutMs: number | null;
  reservations: DedicatedConnection[] = [];
  readonly #client: Client;
  readonly #replies: string[] = [];

  constructor(client: Client, timeoutMs: number | null) {
    this.#client = client;
    this.timeoutMs = timeoutMs;
  }

  begin(command: Buffer): void {
    this.#client.blocked = this;
    this.#client.deferReply();
    // The callback runs synchronously for a server that is known to be unreachable.
    for (const reservation of this.reservations) {
      const { connection, address } = reservation;
      // Without the mark, WAIT would count replicas that lack the client's writes.
      let markError: string | null = null;
      markOffset(connection, (error) => (markError = error));
      const lost = `-ERR connection to ${address} was lost`;
      const sink = new ReplyText((text) => {
        if (text !== null && isForcedUnblock(text))
          this.#client.context.dedicated.drop(reservation);
        this.#onReply(markError ?? text ?? lost);
      }, false);
      if (!connection.request(sink, 1, false, command, 0, command.length)) {
        this.#onReply(lossReply(connection, 'unreachable').toString().trimEnd());
      }
    }
  }

  releaseConnections(): void {
    const { dedicated } = this.#client.context;
    for (const reservation of this.reservations) dedicated.release(reservation);
    this.reservations = [];
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    let remaining = reservations.length;
    let isSettled = remaining === 0;
    // Report success as soon as one server is unblocked, without waiting for the others.
    const onUnblockReply = (text: string | null): void => {
      remaining--;
      if (isSettled || (text !== ':1' && remaining > 0)) return;
      isSettled = true;
      callback(text === ':1');
    };
    if (isSettled) callback(false);
    for (const reservation of reservations)
      unblockClient(dedicated, reservation, reason, onUnblockReply);
  }

  cancel(): void {
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    this.reservations = [];
    for (const reservation of reservations) dedicated.drop(reservation, this.#client.isClosed);
  }

  #onReply(reply: string): void {
    const client = this.#client;
    this.#replies.push(reply);
    if (client.isClosed || this.#replies.length < this.reservations.length) return;
    client.blocked = null;
    this.releaseConnections();
    client.replyDeferred(Buffer.from(`${mergeByMinimum(this.#replies)}${LINE_END}`, 'latin1'));
  }
}
