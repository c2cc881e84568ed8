// Commands about other clients. Clients of the standalone port see the cluster as one server, so their commands
// cover the event loops of every proxy. On the other ports each proxy is a separate node, as in Redis Cluster.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { err, ok, type Outcome } from '@undermoon/runtime';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import { errorReply, isError } from '../protocol/replies.ts';
import { replyWhenDone } from '../request/reply-when-done.ts';
import { queryLoops } from '../request/query-loops.ts';
import type { LocalClient, Client } from '../request/context.ts';
import { isInCluster } from '../request/routes.ts';
import { BufferingSink } from '../request/buffering-sink.ts';
import { getAllPeers } from '../routing/routing-table.ts';
import {
  type ClientQuery,
  type ClientQueryKind,
  encodeClientQuery,
  encodeClientResult,
  parseClientQuery,
  parseClientResult,
} from '../event-loop/client-query.ts';
import { type LoopResponse, mergeResponses } from '../event-loop/loop-request.ts';

/** The merged result of all proxies, or the reason why there is none. */
type QueryOutcome<Kind extends ClientQueryKind> = Outcome<LoopResponse<Kind>, 'INCOMPLETE'>;

const INVALID_QUERY = errorReply('ERR invalid arguments for UMCTL CLIENTS');
const LOSS_REASONS: Readonly<Record<BackendLoss, string>> = {
  unreachable: 'is unreachable',
  lost: 'closed the connection',
  timeout: 'timed out',
};
/** The queries that only report on clients, without acting on them. */
const READING_QUERIES: ReadonlySet<ClientQueryKind> = new Set(['list', 'topics', 'subscribers']);

/** Replies to the current command with the result of `query`, or with an error if any proxy fails to contribute. */
export function queryClients<Kind extends ClientQueryKind>(
  client: LocalClient,
  query: ClientQuery<Kind>,
  createReply: (result: LoopResponse<Kind>) => Buffer,
): void {
  // `isInCluster` holds for clients that see this proxy as one node of a cluster.
  const isLocal = isInCluster(client) || listOtherProxies(client).length === 0;
  // The result can arrive during this call or later. A client that has killed itself is ended in either case.
  let isAsync = false;
  let isKilled = false;
  replyWhenDone(client, (done) => {
    // `own` is the merged result of this proxy's event loops.
    client.context.loops.query<Kind>(query, (own) => {
      const finish = (outcome: QueryOutcome<Kind>): void => {
        isKilled = includesCaller(own);
        // The client has killed itself, so its later commands must not run.
        if (isAsync && isKilled) client.afterReplies(() => client.endAfterReplies());
        if (outcome.ok) done(createReply(outcome.value));
        else
          done(errorReply(`CLUSTERDOWN the command did not cover all clients: ${outcome.message}`));
      };
      if (isLocal) finish(ok(own));
      else queryPeers(client.underlying, query, own, finish);
    });
    isAsync = true;
  });
  if (isKilled) client.endAfterReplies();
}

/** Checks whether the result is that of a CLIENT KILL that has matched the client that sent it. */
function includesCaller(result: LoopResponse<ClientQueryKind>): boolean {
  return typeof result === 'object' && 'includesCaller' in result && result.includesCaller;
}

/** Sends `query` to every other proxy, and merges their results with `own`. `callback` may be called synchronously. */
export function queryPeers<Kind extends ClientQueryKind>(
  client: Client,
  query: ClientQuery<Kind>,
  own: LoopResponse<Kind>,
  callback: (outcome: QueryOutcome<Kind>) => void,
): void {
  // `owners` is the routing table, and `dedicated` has the connections that are separate from the shared ones.
  const { dedicated, owners } = client.context;
  const peers = listOtherProxies(client);
  // Name the cluster, so that a proxy which has joined another one replies with an empty result.
  const scope = owners.clusterName === null ? [] : ['IN', owners.clusterName];
  const command = encodeCommand(['UMCTL', 'CLIENTS', ...scope, ...encodeClientQuery(query)]);
  const results = [own];
  let failed: QueryOutcome<Kind> | null = null;
  let remaining = peers.length;
  const collect = (outcome: QueryOutcome<Kind>): void => {
    if (outcome.ok) results.push(outcome.value);
    else failed ??= outcome;
    if (--remaining === 0) callback(failed ?? ok(mergeResponses<Kind>(query.kind, results)));
  };
  for (const peer of peers) {
    const sink = new PeerResultSink(client, peer, query, collect);
    // The connections that clients share may be blocked by CLIENT PAUSE or by a slot handover. Only 'unblock'
    // needs a server of the other proxy.
    const connection =
      query.kind === 'unblock' ? dedicated.control(peer) : dedicated.query(peer, 'noServer');
    if (!connection.send(sink, command)) sink.lose('unreachable');
  }
  if (peers.length === 0) callback(ok(own));
}

function listOtherProxies({ context: { owners } }: LocalClient): readonly NodeAddress[] {
  return getAllPeers(owners);
}

/** Handles UMCTL CLIENTS, which returns this proxy's share of the result. It never queries a third proxy. */
export function handlePeerQuery(client: Client, args: readonly Buffer[]): void {
  const texts = args.slice(2).map((arg) => arg.toString('latin1'));
  const cluster = texts[0] === 'IN' ? texts.splice(0, 2)[1] : undefined;
  const query = parseClientQuery(texts);
  const { clusterName } = client.context.table;
  if (query === null) client.reply(INVALID_QUERY);
  // A spare that has joined a cluster stays registered with its previous one for a few seconds.
  else if (cluster !== undefined && clusterName !== null && cluster !== clusterName)
    client.reply(encodeClientResult(query.kind, mergeResponses(query.kind, [])));
  else queryLoops(client, query, (response) => encodeClientResult(query.kind, response));
}

/** Receives one proxy's reply to UMCTL CLIENTS, and passes the result or the failure to the callback. */
class PeerResultSink<Kind extends ClientQueryKind> extends BufferingSink {
  /** Tells the connection that the reply is only one part of what the client receives. */
  readonly isPart = true;
  readonly #peer: NodeAddress;
  readonly #isSlotless: boolean;
  readonly #kind: Kind;
  readonly #callback: (outcome: QueryOutcome<Kind>) => void;

  constructor(
    client: Client,
    peer: NodeAddress,
    query: ClientQuery<Kind>,
    callback: (outcome: QueryOutcome<Kind>) => void,
  ) {
    super(client);
    this.#peer = peer;
    this.#isSlotless = client.context.owners.slotlessPeers.includes(peer);
    this.#kind = query.kind;
    this.#callback = callback;
  }

  fail(reason: string): void {
    this.#callback(err('INCOMPLETE', `proxy ${this.#peer} ${reason}`));
  }

  protected onComplete(): void {
    const reply = this.buffered.toBuffer();
    this.buffered.discard();
    if (reply === null) this.fail('sent a reply larger than output_bytes_max');
    else if (isError(reply)) this.fail(`replied: ${reply.toString('utf8', 1)}`);
    else {
      const result = parseClientResult(this.#kind, reply);
      if (result === null) this.fail('sent an invalid reply');
      else this.#callback(ok(result));
    }
  }

  protected onLoss(_source: BackendConnection, _count: number, loss: BackendLoss): void {
    this.lose(loss);
  }

  /**
   * Handles a proxy that has not replied. One without slots counts as having no clients, because it may stop at any
   * time and stays registered for a few seconds. If it has timed out, it may only be frozen and still have clients, so
   * a command that must act on them fails.
   */
  lose(loss: BackendLoss): void {
    const isGone =
      this.#isSlotless &&
      (loss !== 'timeout' ||
        READING_QUERIES.has(this.#kind) ||
        !listOtherProxies(this.client).includes(this.#peer));
    if (isGone) this.#callback(ok(mergeResponses(this.#kind, [])));
    else this.fail(LOSS_REASONS[loss]);
  }
}
