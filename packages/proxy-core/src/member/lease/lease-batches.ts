// UMCTL LEASE, on both sides. The requests for one proxy that arise together share a message, so the number of messages
// does not grow with the number of shards. Each request is still decided on its own, and counts from before its first
// attempt.

import type { Buffer } from 'node:buffer';
import { type NodeAddress, parseEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue, RespWriter } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { type Clock, getOrCreate, withDeadline } from '@undermoon/runtime';
import { LOCAL_NODES_MAX } from '../../event-loop/server-permits.ts';
import type { Connector } from '../../sockets/connector.ts';
import { parsePosition } from './peer-replies.ts';
import type { LeaseReply, LeaseRequest } from './shard-state.ts';

/**
 * How long a batch waits for its slowest server. The rest is answered with `PENDING`, and requested again one by one.
 */
const BATCH_WAIT_MS = 25;
const ARGS_PER_REQUEST = 4;
/** Sent in place of the term (the epoch of the shard's last promotion or reset) if the master's roles have no lease. */
const NO_TERM = '-';

type BatchReply = LeaseReply | 'pending';

interface QueuedRequest {
  readonly request: LeaseRequest;
  readonly resolve: (reply: LeaseReply) => void;
}

/** The connections to one proxy. Each has at most one message in flight, so that none waits for another. */
interface Pool {
  readonly leaseMs: number;
  readonly all: Set<RedisControlClient>;
  /** The connections in `all` that have no message in flight. */
  readonly unused: RedisControlClient[];
  /** The requests for the next message, which is sent in a microtask. */
  readonly queued: QueuedRequest[];
}

/** Requests the leases of all local masters. */
export class LeaseClient {
  readonly #clock: Clock;
  readonly #peers: Pick<Connector, 'createClient'>;
  /** The connections to each proxy that grants leases, by its address. */
  readonly #pools = new Map<NodeAddress, Pool>();

  constructor(clock: Clock, peers: Pick<Connector, 'createClient'>) {
    this.#clock = clock;
    this.#peers = peers;
  }

  /** Sends the request in this turn of the event loop. Never rejects. */
  request(proxy: NodeAddress, request: LeaseRequest): Promise<LeaseReply> {
    const { leaseMs } = request;
    // The timeouts of a pool's connections are its lease duration, so another duration needs a new pool.
    if (this.#pools.get(proxy)?.leaseMs !== leaseMs) this.#close(proxy);
    const create = (): Pool => ({ leaseMs, all: new Set(), unused: [], queued: [] });
    const pool = getOrCreate(this.#pools, proxy, create);
    return new Promise((resolve) => {
      if (pool.queued.push({ request, resolve }) === 1)
        queueMicrotask(() => void this.#send(proxy, pool, pool.queued.splice(0)));
    });
  }

  /** Closes the connections to all proxies except these. Their requests resolve to `null`. */
  retain(proxies: readonly NodeAddress[]): void {
    for (const proxy of this.#pools.keys()) if (!proxies.includes(proxy)) this.#close(proxy);
  }

  #close(proxy: NodeAddress): void {
    for (const client of this.#pools.get(proxy)?.all ?? []) client.destroy();
    this.#pools.delete(proxy);
  }

  /** Sends a batch as one message and resolves its requests. Those that are still pending are sent again singly. */
  async #send(proxy: NodeAddress, pool: Pool, batch: readonly QueuedRequest[]): Promise<void> {
    const args = ['UMCTL', 'LEASE'];
    for (const { request } of batch)
      args.push(
        request.master,
        request.replica,
        `${request.leaseMs}`,
        `${request.term ?? NO_TERM}`,
      );
    // The pool may have been closed since the requests were queued. They then resolve to `null`.
    const items = this.#pools.get(proxy) === pool ? await this.#call(proxy, pool, args) : null;
    batch.forEach((queued, index) => {
      const reply = items && parseReply(items[index]);
      if (reply !== 'pending') queued.resolve(reply);
      else if (batch.length === 1) queued.resolve('unavailable');
      else void this.#send(proxy, pool, [queued]);
    });
  }

  /**
   * Sends a message on an idle or new connection. Resolves to one item per request, to none if the proxy rejects the
   * connection or the message, and to `null` without a reply.
   */
  async #call(
    address: NodeAddress,
    pool: Pool,
    args: readonly string[],
  ): Promise<readonly RespValue[] | null> {
    // A grant that takes longer than the lease has already expired.
    const timeouts = { connectTimeoutMs: pool.leaseMs, commandTimeoutMs: pool.leaseMs };
    const client =
      pool.unused.pop() ?? this.#peers.createClient({ address, clock: this.#clock, ...timeouts });
    pool.all.add(client);
    const reply = await client.call(args);
    pool.unused.push(client);
    if (reply.ok) return getReplyItems(reply.value);
    // The other connections may be dead too, and each would cost a timeout to find out.
    for (const each of reply.code === 'ERROR_REPLY' ? [] : pool.unused.splice(0)) {
      each.destroy();
      pool.all.delete(each);
    }
    return reply.code === 'CONNECT_REFUSED' || reply.code === 'ERROR_REPLY' ? [] : null;
  }
}

/** Parses the arguments after UMCTL LEASE. Returns `null` if any is invalid. */
export function parseLeaseRequests(args: readonly string[]): LeaseRequest[] | null {
  if (args.length === 0 || args.length > ARGS_PER_REQUEST * LOCAL_NODES_MAX) return null;
  const requests: LeaseRequest[] = [];
  for (let at = 0; at < args.length; at += ARGS_PER_REQUEST) {
    const master = parseNodeAddress(args[at]);
    const replica = parseNodeAddress(args[at + 1]);
    // `parseEpoch` serves as a parser for non-negative integers here.
    const leaseMs = parseEpoch(args[at + 2] ?? '');
    const term = parseEpoch(args[at + 3] ?? '');
    if (master === null || replica === null || leaseMs === null) return null;
    if (term === null && args[at + 3] !== NO_TERM) return null;
    requests.push({ master, replica, leaseMs, term });
  }
  return requests;
}

/** Has `decide` handle each request of one message, and encodes the reply. */
export async function collectLeaseReplies(
  clock: Clock,
  requests: readonly LeaseRequest[],
  decide: (request: LeaseRequest) => Promise<LeaseReply>,
): Promise<Buffer> {
  const decisions = requests.map((request) => decide(request));
  const replies = decisions.map((): BatchReply => 'pending');
  const all = Promise.all(decisions.map(async (each, index) => (replies[index] = await each)));
  // A single request delays no other. It is answered before the master gives up, to show that the server has stalled.
  const waitMs = requests.length === 1 ? (requests[0]?.leaseMs ?? 0) / 2 : BATCH_WAIT_MS;
  await withDeadline(clock, waitMs, all, () => null);
  const writer = new RespWriter().array(replies.length);
  for (const reply of replies) {
    // An error among the elements would fail the whole message.
    if (reply === null || reply === 'unavailable') writer.simple('NOLEASE');
    else if (typeof reply === 'string') writer.simple(reply.toUpperCase());
    else {
      writer
        .array(reply.wallMs === undefined ? 4 : 5)
        .integer(reply.leaseMs)
        .bulk(reply.runId);
      writer.bulk(reply.position.history).integer(reply.position.offset);
      if (reply.wallMs !== undefined) writer.integer(reply.wallMs);
    }
  }
  return writer.take();
}

/** A grant is an array of lease duration, run ID, replication ID, offset and optionally time. See `LeaseReply` for the rest. */
function parseReply(reply: RespValue | undefined): BatchReply {
  if (reply?.type !== 'array') {
    const status = getReplyText(reply);
    if (status === 'PENDING') return 'pending';
    return status === 'RESYNC' ? 'resync' : 'unavailable';
  }
  const [leaseMs, runId, ...rest] = reply.items;
  const position = parsePosition(rest);
  if (leaseMs?.type !== 'integer' || runId?.type !== 'bulk' || position === null) return null;
  const grant = { leaseMs: Number(leaseMs.value), runId: getReplyText(runId) ?? '', position };
  const time = rest[2];
  return time?.type === 'integer' ? { ...grant, wallMs: Number(time.value) } : grant;
}
