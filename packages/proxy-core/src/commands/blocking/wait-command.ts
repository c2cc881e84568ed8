// WAIT and WAITAOF go to the masters of the slots that the client has written to, and return the minimum.
//
// Invariant: a write is confirmed only by a master that has it. In Redis, a failover ends the connection. Here the
// connection survives, so each proxy on the way checks that the slots have kept their master since the write. If one
// has changed, the new master's proxy must know that it took over from that master without loss.
//
// `owners` is the routing table of masters. Its `localNodes` are this proxy's servers, followed from `peerStart` on by
// other proxies. `findLocalRanges` lists the slots of the given nodes, or by default of all of them.
import { MARK_CHANNEL_PREFIX, parseNodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import {
  formatRanges,
  intersectRanges,
  parseRanges,
  SLOT_COUNT,
  type SlotRanges,
  subtractRanges,
} from '@undermoon/slots';
import { isDeepEqual } from '@undermoon/runtime/node';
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
import type { MasterChange } from '../../routing/master-changes.ts';
import { SLOT_BLOCKED } from '../../routing/routing-table.ts';
import { parkForTable } from '../../forwarding/park-for-table.ts';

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

/** Proxies disagree about the owner of a slot for a moment after a migration or a switchover. */
const HOPS_MAX = 4;

/** How often an interrupted WAIT checks whether the switchover has ended. */
const RETRY_MS = 10;

interface WaitRequest {
  /** The client's command. */
  readonly args: readonly Buffer[];
  /** `null` if the command may block forever. */
  readonly timeoutMs: number | null;
  /** The slots whose masters are asked. Empty for all servers of the port. */
  readonly slots: SlotRanges;
  /** The slots that must have kept their master since the monotonic time `sinceMs`. */
  readonly recent: SlotRanges;
  readonly sinceMs: number;
  /** The changes since then that the proxies before this one have seen. */
  readonly changes: readonly MasterChange[];
  /** How many more times the request may be forwarded to another proxy. */
  readonly hopsLeft: number;
  /** Another proxy has sent it, so all of its slots must be reachable from here. */
  readonly isForwarded: boolean;
}

/** The command for one server or proxy. */
interface WaitPart {
  readonly group: BackendGroup;
  readonly command: Buffer;
}

/**
 * Runs a client's WAIT or WAITAOF.
 * @param timeoutMs The server-side timeout, or `null` if the command may block forever.
 */
export function waitForReplicas(client: Client, command: Buffer, timeoutMs: number | null): void {
  const { context, session } = client;
  const { writes, databaseSlot } = session;
  const args = splitElements(command).map(getBulkPayload);
  // The condition is the command without its timeout, such as "wait 1". `counts` are the acknowledgements it asks for.
  const condition = args.slice(0, -1).join(' ').toLowerCase();
  const counts = args.slice(1, -1).map((arg) => Number(String(arg)));
  const hasDemand = counts.some((count) => count > 0);
  // Records in the session whether the writes are confirmed or possibly lost, and returns the client's reply.
  const finish = (reply: string): string => {
    if (reply === MASTER_CHANGED) {
      writes.markLost();
      // Without a timeout, callers take any number for success.
      if (timeoutMs !== null || !hasDemand) return counts.length === 1 ? ':0' : '*2\r\n:0\r\n:0';
    }
    // The acknowledgements in the reply: one number for WAIT, and two for WAITAOF.
    const reached = [...reply.matchAll(/^:(\d+)/gm)].map(([, count]) => Number(count));
    if (hasDemand && counts.every((count, i) => (reached[i] ?? -1) >= count))
      writes.confirm(condition);
    return reply;
  };
  // An earlier WAIT has found that the writes may be lost. Repeating it must not make it succeed.
  if (writes.isLost) return client.reply(toReply(finish(MASTER_CHANGED)));
  const written = writes.listFor(condition);
  // Without writes, ask the master of the client's database. Database 0 has no single slot (it is negative).
  const slots: SlotRanges =
    written.length > 0 || databaseSlot < 0 ? written : [[databaseSlot, databaseSlot]];
  const scope = { slots, recent: writes.listRecent(), sinceMs: writes.sinceMs, changes: [] };
  const request = { ...scope, args, timeoutMs, hopsLeft: HOPS_MAX, isForwarded: false };
  // The parts of a split write may have gone through other proxies, which only the routes in `splitBy` reach.
  const routes = (writes.mayUsePeers ? context.splitBy : null) ?? context;
  new WaitCall(client, routes, request, finish).begin();
}

/** Handles `UMCTL WAIT slots recent ageMs changes hopsLeft command…` from another proxy. See `WaitRequest`. */
export function handlePeerWait(client: Client, all: readonly Buffer[]): void {
  const [, , written = '', recent = '', ageMs, changes = '', hops, name = ''] = all.map(String);
  const slots = parseRanges(written);
  if (slots === null || !/^wait(?:aof)?$/i.test(name))
    return client.reply(REPLY_INVALID_SUBCOMMAND);
  const request = {
    args: all.slice(7),
    timeoutMs: Math.max(0, Number(String(all.at(-1)))) || null,
    slots,
    recent: parseRanges(recent) ?? [],
    sinceMs: client.context.clock.monotonicMs() - Number(ageMs),
    changes: parseChanges(changes),
    hopsLeft: Math.min(Number(hops), HOPS_MAX),
    isForwarded: true,
  };
  const begin = (): void => {
    // Wait while any slot is being handed over, because the masters may be about to change.
    if (parkForTable(client)) return client.whenUnparked(begin, encodeCommand(all));
    new WaitCall(client, client.context.getContext(STANDALONE), request, (reply) => reply).begin();
  };
  client.afterReplies(begin);
}

/** Selects the context of the standalone port, whose routes include the other proxies. */
const STANDALONE = {
  port: 'standalone',
  isReadonly: false,
  isRedirected: false,
  wantsMigrationNotifications: false,
} as const;

/**
 * Encodes changes for UMCTL WAIT. `from` is the old master or its proxy, or `null` after a restart or several changes.
 */
function formatChanges(changes: readonly MasterChange[]): string {
  return changes.map(({ slots, from }) => `${formatRanges(slots)}@${from}`).join(';');
}

/** A malformed entry becomes a change that no master can vouch for. */
function parseChanges(text: string): MasterChange[] {
  return (text === '' ? [] : text.split(';', SLOT_COUNT)).map((entry) => {
    const [ranges = '', from = ''] = entry.split('@');
    const slots = parseRanges(ranges);
    return { slots: slots ?? [], from: slots && parseNodeAddress(from) };
  });
}

/** Checks whether each slot has a master that kept its writes, or another proxy that can be asked about that. */
function canConfirm({ owners, clock }: ProxyContext, request: WaitRequest): boolean {
  const { localNodes, peerStart, predecessors } = owners;
  const servers = localNodes.slice(0, peerStart);
  const proxies = request.hopsLeft > 0 ? localNodes.slice(peerStart) : [];
  const isServedBy = (masters: typeof servers, slots: SlotRanges): boolean =>
    subtractRanges(slots, findLocalRanges(owners, [...masters, ...proxies])).length === 0;
  if (request.isForwarded && !isServedBy(servers, request.slots)) return false;
  // Converted to Unix time, like `predecessor.since`.
  const writtenAt = clock.now() - (clock.monotonicMs() - request.sinceMs);
  // A server has the write if it took over from `from`, and that predecessor had not restarted since the write.
  return request.changes.every(({ slots, from }) => {
    const successors = servers.filter((server) => {
      const predecessor = predecessors.get(server);
      if (predecessor === undefined || predecessor.since > writtenAt) return false;
      return predecessor.nodeAddress === from || predecessor.proxyAddress === from;
    });
    return from !== null && isServedBy(successors, slots);
  });
}

/** Returns the command for each server or proxy, or nothing if some written slot has no owner. */
function planParts(routes: ProxyContext, request: WaitRequest): WaitPart[] {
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
    // The old master's proxy knows its own history.
    const changes = request.changes
      .map((change) => ({ ...change, slots: intersectRanges(change.slots, slots) }))
      .filter((change) => change.slots.length > 0 && change.from !== group.address);
    const head = ['UMCTL', 'WAIT', ...scope, `${ageMs}`, formatChanges(changes), `${hopsLeft - 1}`];
    return [{ group, command: encodeCommand([...head, ...args]) }];
  });
  // If no backend has any of the slots, as for a client that has written nothing, the port's servers are all asked.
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
  // Only Redis Cluster nodes share messages. Another proxy marks the offsets of its servers itself.
  if (connection.options.kind.sharesMessages) {
    sendTextCommand(connection, MARK_NODE_OFFSET, (text) => {
      // Before Redis 7, which added functions, every command advanced the offset.
      if (text?.startsWith('-') !== true || text.startsWith('-ERR unknown command')) return;
      onError(`${text} (WAIT needs FUNCTION RESTORE on ${connection.options.address})`);
    });
  } else if (!connection.options.kind.isProxy) {
    sendTextCommand(connection, MARK_OFFSET, (text) => {
      if (text?.startsWith('-NOPERM') === true) onError(MARK_DENIED);
    });
  }
}

/** Sends a WAIT to its servers, and again if their masters change in the meantime. */
class WaitCall implements Blocking, DedicatedConnectionHolder {
  readonly isBlocking = true;
  readonly timeoutMs: number | null;
  /** One connection for each part of the current attempt, in the same order. Empty between attempts. */
  reservations: DedicatedConnection[] = [];
  readonly #client: Client;
  readonly #routes: ProxyContext;
  readonly #request: WaitRequest;
  readonly #finish: (reply: string) => string;
  /** The monotonic time at which the client's timeout ends. Infinite if it has none. */
  readonly #endAtMs: number;
  /** The replies to the current attempt so far, in order of arrival. */
  #replies: string[] = [];
  /** The master changes that were known when the current attempt began. Any further change outdates its result. */
  #changes: readonly MasterChange[] = [];
  /** True after CLIENT UNBLOCK or `cancel`. An outdated result is then not retried. */
  #isLastAttempt = false;
  /** Cancels the timer of `#retry`, which runs between attempts. */
  #cancelRetry: CancelTimer | null = null;

  /** @param finish Turns the merged reply into the client's. Neither has a line end. */
  constructor(
    client: Client,
    routes: ProxyContext,
    request: WaitRequest,
    finish: (reply: string) => string,
  ) {
    this.#client = client;
    this.#routes = routes;
    this.#request = request;
    this.#finish = finish;
    this.timeoutMs = request.timeoutMs;
    this.#endAtMs = routes.clock.monotonicMs() + (request.timeoutMs ?? Infinity);
  }

  begin(): void {
    this.#client.blocked = this;
    this.#client.deferReply();
    this.#attempt(this.#request.args);
  }

  /** Sends `args`, the command with its remaining timeout, to the current masters of the slots. */
  #attempt(args: readonly Buffer[]): void {
    const routes = this.#routes;
    this.#replies = [];
    this.#changes = this.#listChanges();
    const changes = [...this.#request.changes, ...this.#changes];
    const request = { ...this.#request, args, changes };
    if (!canConfirm(routes, request)) return this.#end(toReply(this.#finish(MASTER_CHANGED)));
    const parts = planParts(routes, request);
    if (parts.length === 0) return this.#end(REPLY_SLOT_DOWN);
    const { protocol } = this.#client.session;
    // WAIT does not depend on the database, so connections in database 0 will do.
    this.reservations = parts.flatMap(
      ({ group }) => routes.dedicated.acquire(group.address, protocol, 0, this) ?? [],
    );
    if (this.reservations.length === parts.length) this.#send(parts);
    else this.#end(REPLY_NO_CONNECTION);
  }

  /** Lists the master changes since the writes. A cluster port ignores those between other proxies. */
  #listChanges(): MasterChange[] {
    const { masterChanges, isStandalone } = this.#routes;
    return masterChanges.list(this.#request.recent, this.#request.sinceMs, !isStandalone);
  }

  get #hasBlockedSlots(): boolean {
    return this.#request.slots.some(([first, last]) =>
      this.#routes.slots.subarray(first, last + 1).includes(SLOT_BLOCKED),
    );
  }

  /** Starts another attempt with the rest of the timeout, once none of the slots is blocked for a handover. */
  #retry(): void {
    const { clock } = this.#routes;
    this.#cancelRetry = clock.after(RETRY_MS, () => {
      if (this.#hasBlockedSlots) return this.#retry();
      const leftMs = Math.max(1, Math.ceil(this.#endAtMs - clock.monotonicMs()));
      const { args } = this.#request;
      this.#attempt(leftMs === Infinity ? args : [...args.slice(0, -1), Buffer.from(`${leftMs}`)]);
    });
  }

  #send(parts: readonly WaitPart[]): void {
    // The callback runs synchronously for a server that is known to be unreachable.
    for (const [i, { command }] of parts.entries()) {
      const reservation = this.reservations[i];
      if (reservation === undefined) return;
      const { connection, address } = reservation;
      // Without the mark, WAIT would count replicas that lack the client's writes.
      let markError: string | null = null;
      markOffset(connection, (error) => (markError = error));
      const lost = `-ERR connection to ${address} was lost`;
      const sink = new ReplyText((text) => {
        // The master is becoming a replica and will close the connection, so it must not be reused.
        if (text !== null && isForcedUnblock(text))
          this.#client.context.dedicated.drop(reservation);
        this.#onReply(markError ?? text ?? lost);
      }, false);
      if (!connection.send(sink, command)) {
        this.#onReply(lossReply(connection, 'unreachable').toString().trimEnd());
      }
    }
  }

  #releaseConnections(): void {
    const { dedicated } = this.#client.context;
    for (const reservation of this.reservations) dedicated.release(reservation);
    this.reservations = [];
  }

  /** Implements CLIENT UNBLOCK on every backend. Between attempts nothing is blocked, and `callback` gets `false`. */
  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    let remaining = reservations.length;
    let isSettled = remaining === 0;
    this.#isLastAttempt = !isSettled;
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

  /** Abandons the command without a reply. Closing the connections ends it on the servers. */
  cancel(): void {
    this.#isLastAttempt = true;
    this.#cancelRetry?.();
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    this.reservations = [];
    for (const reservation of reservations) dedicated.drop(reservation, this.#client.isClosed);
  }

  /** Collects one reply. After the last one, answers the client or, if the masters have changed, tries again. */
  #onReply(part: string): void {
    this.#replies.push(part);
    if (this.#client.isClosed || this.#replies.length < this.reservations.length) return;
    const reply = mergeByMinimum(this.#replies);
    const isError = reply.startsWith('-');
    // A server that fails and keeps its slots may have restarted, so it is not asked again.
    const isOutdated =
      (isError && this.#hasBlockedSlots) || !isDeepEqual(this.#changes, this.#listChanges());
    // An outdated count that cannot be retried may come from a former master, so it is reported as a possible loss.
    if (!isOutdated || reply === MASTER_CHANGED || this.#isLastAttempt)
      return this.#end(toReply(this.#finish(isOutdated && !isError ? MASTER_CHANGED : reply)));
    this.#releaseConnections();
    this.#retry();
  }

  #end(reply: Buffer): void {
    this.#client.blocked = null;
    this.#releaseConnections();
    this.#client.replyDeferred(reply);
  }
}
