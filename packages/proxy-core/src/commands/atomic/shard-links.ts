// Carries the messages of the commit protocol to the proxy of a shard.
//
// A response may overtake those of earlier requests, which can be waiting for a lock or a replica. So each has a number,
// and takes the place of whichever reply is due next.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import { NEVER_RESENT } from '../../backend/reply-text.ts';
import { errorReply, isError } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { getAllPeers, type RoutingTable } from '../../routing/routing-table.ts';
import {
  type Call,
  decodeMessage,
  encodeMessage,
  failWith,
  LATER,
  type Request,
  type Response,
  splitBulks,
} from './messages.ts';
import { findOwner } from './shard-map.ts';

/** A proxy of 0.2 gives no reason. */
const REPLY_UNFIT = errorReply(
  'ERR a server cannot run commands across shards; finish the upgrade, and see "undermoon doctor"',
);

type Pending = Map<number, (response: Response) => void>;

export class ShardLinks {
  readonly #context: ProxyContext;
  readonly #handleLocally: (request: Request) => Promise<Response>;
  readonly #pending = new WeakMap<BackendConnection, Pending>();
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
  async send(call: Call): Promise<Response> {
    const { table } = this.#context;
    if (this.#movedIn !== table) this.#moved.clear();
    this.#movedIn = table;
    const own = findOwner(table, call.slot);
    const address = own === null ? own : (this.#moved.get(call.slot) ?? own);
    if (address === undefined) return LATER;
    const response = await this.#send(address, call);
    const { status, address: next } = response;
    if (status !== 'moved' && status !== 'later' && status !== 'unknown') return response;
    // Only a proxy that this one knows is followed. Otherwise it waits for the next table.
    const isKnown = next !== undefined && getAllPeers(table).includes(next);
    for (const slot of (call.part ?? call.direct)?.slots ?? [call.slot]) {
      if (isKnown) this.#moved.set(slot, next);
      else this.#moved.delete(slot);
    }
    return response;
  }

  /** Like `send`, for a request that may be repeated. It follows one redirect. */
  async call(call: Call): Promise<Response> {
    const response = await this.send(call);
    return response.status === 'moved' ? this.send(call) : response;
  }

  #send(address: NodeAddress | null, call: Call): Promise<Response> {
    const { clusterName: cluster, slotsEpoch: epoch } = this.#context.table;
    const request = { ...call, cluster, epoch };
    return address === null ? this.#handleLocally(request) : this.#sendToPeer(address, request);
  }

  #sendToPeer(address: NodeAddress, request: Request): Promise<Response> {
    const connection = this.#context.dedicated.query(
      address,
      request.verb === 'run' ? 'reads' : 'commits',
    );
    const pending = getOrCreate(this.#pending, connection, (): Pending => new Map());
    const number = ++this.#count;
    return new Promise((resolve) => {
      pending.set(number, resolve);
      const sink = new ResponseSink(
        pending,
        number,
        (request.part ?? request.direct) === undefined,
      );
      if (!connection.send(sink, encodeMessage(['UMCTL', 'COMMIT', `${number}`], request)))
        sink.onReplyLoss(connection, 1, 'unreachable');
    });
  }
}

/** Takes the reply that is due for one request, which may be the response to another. */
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
    const response = decodeMessage('response', elements);
    const status: string = response.status;
    const known = status === 'unsupported' ? failWith('rejected', REPLY_UNFIT) : response;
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

  #resolve(number: number, response: Response): void {
    this.#pending.get(number)?.(response);
    this.#pending.delete(number);
  }
}
