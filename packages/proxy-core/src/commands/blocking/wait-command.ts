// WAIT and WAITAOF go to the masters of the slots that the client has written to, and return the minimum.
//
// Invariant: a write is confirmed only by a master that has it. In Redis, a failover ends the connection. Here the
// connection survives, so each proxy on the way checks that the slots have kept their master since the write.
import { encodeCommand } from '@undermoon/resp';
import {
  formatRanges,
  intersectRanges,
  parseRanges,
  type SlotRanges,
  subtractRanges,
} from '@undermoon/slots';
import { MARK_CHANNEL_PREFIX } from '@undermoon/migration/internal';
import {
  getBulkPayload,
  REPLY_INVALID_SUBCOMMAND,
  REPLY_SLOT_DOWN,
  splitElements,
} from '../../protocol/replies.ts';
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
import { findLocalRanges } from '../../routing/departures.ts';
import { waitsForTable } from '../../forwarding/waits-for-table.ts';

const LINE_END = '\r\n';

// WAIT only covers the writes of its own connection. This dummy write advances the connection's replication offset
// past all earlier writes.
const MARK_OFFSET: readonly string[] = ['PUBLISH', `${MARK_CHANNEL_PREFIX}wait`, ''];

const MARK_DENIED = `-NOPERM WAIT requires that the proxy's user on the servers may PUBLISH to ${MARK_OFFSET[1]}`;

// A Redis Cluster node does not replicate PUBLISH. Restoring an empty list of functions is replicated, needs no key and
// changes nothing. The payload is only the RDB version (10) and the checksum.
const MARK_NODE_OFFSET = ['FUNCTION', 'RESTORE', Buffer.from('0a005d9b5c400f7fa2da', 'hex')];

const MASTER_CHANGED =
  '-UNBLOCKED the master has changed since the write, which may have been lost';

/** The second hop is for slots that the other proxy has just handed over in a migration. */
const HOPS_MAX = 2;

interface WaitRequest {
  /** The client's command. */
  readonly args: readonly Buffer[];
  readonly timeoutMs: number | null;
  /** Empty for all servers of the port. */
  readonly slots: SlotRanges;
  /** The slots that must have kept their master since the monotonic time `sinceMs`. */
  readonly recent: SlotRanges;
  readonly sinceMs: number;
  readonly hopsLeft: number;
}

/**
 * Runs a client's WAIT or WAITAOF.
 * @param timeoutMs The server-side timeout, or `null` if the command may block forever.
 */
export function waitForReplicas(client: Client, command: Buffer, timeoutMs: number | null): void {
  const { context, session } = client;
  const { writes, databaseSlot } = session;
  const args = splitElements(command).map(getBulkPayload);
  const condition = args.slice(0, -1).join(' ').toLowerCase();
  const counts = args.slice(1, -1).map((arg) => Number(String(arg)));
  const hasDemand = counts.some((count) => count > 0);
  const finish = (reply: string): string => {
    if (reply === MASTER_CHANGED) {
      writes.markLost();
      // Without a timeout, callers take any number for success.
      if (timeoutMs !== null || !hasDemand) return counts.length === 1 ? ':0' : '*2\r\n:0\r\n:0';
    }
    const reached = [...reply.matchAll(/^:(\d+)/gm)].map(([, count]) => Number(count));
    if (hasDemand && counts.every((count, i) => (reached[i] ?? -1) >= count))
      writes.confirm(condition);
    return reply;
  };
  if (writes.isLost) return client.reply(toReply(finish(MASTER_CHANGED)));
  const written = writes.listFor(condition);
  const slots: SlotRanges =
    written.length > 0 || databaseSlot < 0 ? written : [[databaseSlot, databaseSlot]];
  const recent = writes.listRecent();
  const request = { args, timeoutMs, slots, recent, sinceMs: writes.sinceMs, hopsLeft: HOPS_MAX };
  run(client, (writes.hasSplit ? context.splitBy : null) ?? context, request, finish);
}

/** Handles `UMCTL WAIT slots recent ageMs hopsLeft command…` from another proxy. See `WaitRequest`. */
export function handlePeerWait(client: Client, all: readonly Buffer[]): void {
  const [, , written = '', recent = '', ageMs, hops, name = ''] = all.map(String);
  const slots = parseRanges(written);
  if (slots === null || !/^wait(?:aof)?$/i.test(name))
    return client.reply(REPLY_INVALID_SUBCOMMAND);
  const request = {
    args: all.slice(6),
    timeoutMs: Math.max(0, Number(String(all.at(-1)))) || null,
    slots,
    recent: parseRanges(recent) ?? [],
    sinceMs: client.context.clock.monotonicMs() - Number(ageMs),
    hopsLeft: Number(hops),
  };
  const begin = (): void => {
    if (waitsForTable(client)) return client.whenUnparked(begin, encodeCommand(all));
    const routes = client.context.getContext(STANDALONE);
    const { localNodes, peerStart } = routes.table;
    const usable = request.hopsLeft > 0 ? localNodes : localNodes.slice(0, peerStart);
    const isServed = subtractRanges(slots, findLocalRanges(routes.table, usable)).length === 0;
    if (isServed) run(client, routes, request, (reply) => reply);
    else client.reply(toReply(MASTER_CHANGED));
  };
  client.afterReplies(begin);
}

const STANDALONE = {
  port: 'standalone',
  isReadonly: false,
  isRedirected: false,
  wantsMigrationNotifications: false,
} as const;

/** @param finish Turns the merged reply into the client's. Neither has a line end. */
function run(
  client: Client,
  routes: ProxyContext,
  request: WaitRequest,
  finish: (reply: string) => string,
): void {
  const hasChanged = (): boolean =>
    routes.masterChanges.hasChanged(request.recent, request.sinceMs, !routes.isStandalone);
  if (hasChanged()) return client.reply(toReply(finish(MASTER_CHANGED)));
  const parts = planParts(routes, request);
  if (parts.length === 0) return client.reply(REPLY_SLOT_DOWN);
  const call = new WaitCall(client, request.timeoutMs, (reply) =>
    finish(!reply.startsWith('-') && hasChanged() ? MASTER_CHANGED : reply),
  );
  for (const { group } of parts) {
    const reservation = routes.dedicated.acquire(group.address, client.session.protocol, 0, call);
    if (reservation !== null) call.reservations.push(reservation);
  }
  if (call.reservations.length === parts.length) call.begin(parts.map(({ command }) => command));
  else {
    call.releaseConnections();
    client.reply(REPLY_NO_CONNECTION);
  }
}

/** Returns the command for each server or proxy, or nothing if some written slot has no owner. */
function planParts(routes: ProxyContext, request: WaitRequest) {
  const { owners, groups, clock, isStandalone } = routes;
  const { args, recent, sinceMs, hopsLeft } = request;
  if (isStandalone && subtractRanges(recent, findLocalRanges(owners)).length > 0) return [];
  const command = encodeCommand(args);
  const parts = groups.flatMap((group) => {
    const slots = intersectRanges(request.slots, findLocalRanges(owners, [group.address]));
    // After ASK, a Redis Cluster node has writes for a slot that it does not own yet.
    const mayImport = group.isRedirectTarget && !group.isProxy && request.slots.length > 0;
    if (slots.length === 0 && !mayImport) return [];
    if (!group.isProxy) return [{ group, command }];
    const ageMs = Math.max(0, clock.monotonicMs() - sinceMs);
    const scope = [formatRanges(slots), formatRanges(intersectRanges(slots, recent))];
    const head = ['UMCTL', 'WAIT', ...scope, `${ageMs}`, `${hopsLeft - 1}`];
    return [{ group, command: encodeCommand([...head, ...args]) }];
  });
  return parts.length > 0 ? parts : listServers(routes).map((group) => ({ group, command }));
}

function toReply(text: string): Buffer {
  return Buffer.from(text + LINE_END, 'latin1');
}

/** Leaves out a master that has just joined a Redis Cluster: it has none of the writes, and often no replicas yet. */
function listServers({ servers, table }: ProxyContext): readonly BackendGroup[] {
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
  } else if (!connection.options.kind.speaksUmctl) {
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
  readonly #finish: (reply: string) => string;
  readonly #replies: string[] = [];

  constructor(client: Client, timeoutMs: number | null, finish: (reply: string) => string) {
    this.#finish = finish;
    this.#client = client;
    this.timeoutMs = timeoutMs;
  }

  /** @param commands One for each reservation. */
  begin(commands: readonly Buffer[]): void {
    this.#client.blocked = this;
    this.#client.deferReply();
    // The callback runs synchronously for a server that is known to be unreachable.
    for (const [i, command] of commands.entries()) {
      const reservation = this.reservations[i];
      if (reservation === undefined) return;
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
    client.replyDeferred(toReply(this.#finish(mergeByMinimum(this.#replies))));
  }
}
