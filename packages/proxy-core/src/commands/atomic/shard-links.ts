// Carries the messages of the commit protocol to the proxy of a shard.
//
// A response may overtake those of earlier requests, which can be waiting for a lock or a replica. So each has a number,
// and takes the place of whichever reply is due next.
//
// The requests of one turn for one shard share a message, and so do their responses. One that can wait for anything but
// that shard's server goes alone.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import { NEVER_RESENT } from '../../backend/reply-text.ts';
import { errorReply, isError } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { getAllPeers, type RoutingTable } from '../../routing/routing-table.ts';
import { getShards } from '../../routing/slot-shards.ts';
import {
  type Call,
  createRequest,
  decodeMessages,
  encodeMessages,
  failWith,
  isFromEarlierRelease,
  LATER,
  type Request,
  type Response,
  splitBulks,
} from './messages.ts';
import { findOwner } from './shard-map.ts';
import { TurnBatcher } from './turn-batcher.ts';

/** A proxy of 0.2 gives no reason. */
const REPLY_UNFIT = errorReply(
  'ERR a server cannot run commands across shards; finish the upgrade, and see "undermoon doctor"',
);

/** For how long a proxy that has refused a batch gets one request per message, as those of 0.2 need. */
const UNBATCHED_MS = 10_000;

/** A failure is one response, which stands for all of the batch. */
type Pending = Map<number, (responses: readonly Response[] | Response) => void>;
export type Outbox = TurnBatcher<Request, Response>;

/** Adds a request to the batch for its shard. */
export function addRequest(
  outbox: Outbox,
  table: RoutingTable,
  request: Request,
): Promise<Response> {
  const { verb, slot, mayWait, body, copies, redo } = request;
  const isAlone = mayWait === true || verb === 'ask' || verb === 'sync' || verb === 'redo';
  const kind = isAlone ? null : 2 * (getShards(table)[slot] ?? -1) + (verb === 'run' ? 1 : 0);
  const bytes = (body?.length ?? 0) + (copies?.length ?? 0) + (redo?.length ?? 0);
  return outbox.add(request, kind, bytes);
}

export class ShardLinks {
  readonly #context: ProxyContext;
  readonly #handleLocally: (request: Request) => Promise<Response>;
  readonly #pending = new WeakMap<BackendConnection, Pending>();
  readonly #outboxes = new Map<NodeAddress, Outbox>();
  /** The `DataLoop.runningMs` until which a connection takes no batches. */
  readonly #unbatched = new WeakMap<BackendConnection, number>();
  #count = 0;
  /** The slots that were handed over, but whose new proxy the routing table `#movedIn` does not show yet. */
  readonly #moved = new Map<number, NodeAddress>();
  #movedIn: RoutingTable | null = null;

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext, handleLocally: (request: Request) => Promise<Response>) {
    this.#context = context;
    this.#handleLocally = handleLocally;
  }

  /** Sends a request to the proxy of its slot. After `moved`, the next request for its slots goes to the other proxy. */
  send(call: Call): Promise<Response> {
    const { table, loop } = this.#context;
    if (this.#movedIn !== table) {
      this.#moved.clear();
      this.#outboxes.clear();
    }
    this.#movedIn = table;
    const own = findOwner(table, call.slot);
    const address = own === null ? own : (this.#moved.get(call.slot) ?? own);
    if (address === undefined) return Promise.resolve(LATER);
    const request = createRequest(call, { cluster: table.clusterName, epoch: table.slotsEpoch });
    if (address === null)
      return this.#handleLocally(request).then((response) => this.#follow(request, response));
    let outbox = this.#outboxes.get(address);
    if (outbox === undefined) {
      outbox = new TurnBatcher(loop.requests, async (all) => {
        const responses = await this.#sendToPeer(address, all);
        return responses.map((response, i) => this.#follow(requireDefined(all[i]), response));
      });
      this.#outboxes.set(address, outbox);
    }
    return addRequest(outbox, table, request);
  }

  /** Like `send`, for a request that may be repeated. It follows one redirect. */
  async call(call: Call): Promise<Response> {
    const response = await this.send(call);
    return response.status === 'moved' ? this.send(call) : response;
  }

  /** Notes where the slots of a request are, and returns its response. */
  #follow(request: Request, response: Response): Response {
    const { status, address: next } = response;
    if (status !== 'moved' && status !== 'later' && status !== 'unknown') return response;
    // Only a proxy that this one knows is followed. Otherwise it waits for the next table.
    const isKnown = next !== undefined && getAllPeers(this.#context.table).includes(next);
    for (const slot of (request.part ?? request.direct)?.slots ?? [request.slot]) {
      if (isKnown) this.#moved.set(slot, next);
      else this.#moved.delete(slot);
    }
    return response;
  }

  async #sendToPeer(address: NodeAddress, all: readonly Request[]): Promise<readonly Response[]> {
    const { dedicated, loop } = this.#context;
    const connection = dedicated.query(address, all[0]?.verb === 'run' ? 'reads' : 'commits');
    if (all.length === 1 || loop.runningMs >= (this.#unbatched.get(connection) ?? 0)) {
      const result = await this.#exchange(connection, all);
      if (!('status' in result)) return result;
      if (all.length === 1 || !isFromEarlierRelease(result)) return all.map(() => result);
      this.#unbatched.set(connection, loop.runningMs + UNBATCHED_MS);
    }
    return (await Promise.all(all.map((each) => this.#sendToPeer(address, [each])))).flat();
  }

  #exchange(
    connection: BackendConnection,
    all: readonly Request[],
  ): Promise<readonly Response[] | Response> {
    const pending = getOrCreate(this.#pending, connection, (): Pending => new Map());
    const number = ++this.#count;
    return new Promise((resolve) => {
      pending.set(number, resolve);
      const isInternal = all.every(({ part, direct }) => (part ?? direct) === undefined);
      const sink = new ResponseSink(pending, number, isInternal);
      if (!connection.send(sink, encodeMessages(['UMCTL', 'COMMIT', `${number}`], all)))
        sink.onReplyLoss(connection, 1, 'unreachable');
    });
  }
}

/** Takes the reply that is due for one message, which may be the response to another. */
class ResponseSink implements ReplySink {
  readonly owner = NEVER_RESENT;
  /** Only requests with a client's commands count in the metrics. */
  readonly isInternal: boolean;
  readonly #pending: Pending;
  readonly #number: number;
  #chunks: Buffer[] = [];

  constructor(pending: Pending, number: number, isInternal: boolean) {
    this.isInternal = isInternal;
    this.#pending = pending;
    this.#number = number;
  }

  onReplyBytes(
    _: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
  ): void {
    this.#chunks.push(Buffer.from(bytes.subarray(start, end)));
    if (count === 0) return;
    const reply =
      this.#chunks.length === 1 ? requireDefined(this.#chunks[0]) : Buffer.concat(this.#chunks);
    if (isError(reply)) return this.#resolve(this.#number, failWith('rejected', reply));
    const elements = splitBulks(reply);
    const responses = decodeMessages('response', elements);
    const status: string | undefined = responses[0]?.status;
    const known = status === 'unsupported' ? failWith('rejected', REPLY_UNFIT) : responses;
    this.#resolve(Number(elements[0]), known);
  }

  onReplyLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    if (loss === 'unreachable')
      return this.#resolve(this.#number, failWith('later', lossReply(source, loss)));
    // Any request without a response may be the one that is lost. Those that were never sent are reported first.
    const numbers = [...this.#pending.keys()];
    const response = failWith('unknown', lossReply(source, loss));
    queueMicrotask(() => numbers.forEach((number) => this.#resolve(number, response)));
  }

  discardPartialReply(): void {
    this.#chunks = [];
  }

  #resolve(number: number, response: readonly Response[] | Response): void {
    this.#pending.get(number)?.(response);
    this.#pending.delete(number);
  }
}
