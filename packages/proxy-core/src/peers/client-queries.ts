// Commands about other clients. To clients of the standalone port the whole cluster is one server, so their commands
// cover the event loops of every proxy. On the other ports each proxy is a node of its own, as in Redis Cluster.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import { errorReply, isError } from '../protocol/replies.ts';
import { answerLater } from '../request/answer-later.ts';
import { askLoops } from '../request/ask-loops.ts';
import type { AnsweredClient, Client } from '../request/proxy-context.ts';
import { isInCluster } from '../request/routes.ts';
import { GatheringSink } from '../request/whole-reply-sink.ts';
import { peerAddressesOf } from '../routing/routing-table.ts';
import {
  type ClientQuery,
  encodeClientQuery,
  encodeClientResult,
  parseClientQuery,
  parseClientResult,
} from '../session/client-query.ts';
import { type LoopAnswer, mergeAnswers } from '../session/loop-question.ts';

/** The merged result of all proxies, or the reason why there is none. */
export type QueryOutcome = LoopAnswer | { readonly failure: string };

const INVALID_QUERY = errorReply('ERR invalid arguments for UMCTL CLIENTS');
const LOSS_REASONS: Readonly<Record<BackendLoss, string>> = {
  unreachable: 'is unreachable',
  lost: 'closed the connection',
  timeout: 'timed out',
};

/** Replies to the current command with the result of `query`, or with an error if any proxy fails to contribute. */
export function queryClients(
  client: AnsweredClient,
  query: ClientQuery,
  createReply: (result: LoopAnswer) => Buffer,
): void {
  if (isInCluster(client) || peerAddressesOf(client.context.owners).length === 0) {
    askLoops(client, query, createReply);
    return;
  }
  let isLater = false;
  let isKilled = false;
  answerLater(client, (done) => {
    client.context.loops.ask(query, (own) => {
      queryPeers(client.whole, query, own, (outcome) => {
        isKilled = own.isAskerIn;
        if (isLater && isKilled) client.whenQuiet(() => client.endAfterReplies());
        if (!('failure' in outcome)) done(createReply(outcome));
        else
          done(errorReply(`CLUSTERDOWN the command did not cover all clients: ${outcome.failure}`));
      });
    });
    isLater = true;
  });
  if (isKilled) client.endAfterReplies();
}

/** Sends `query` to every other proxy, and merges their results with `own`. `callback` may be called synchronously. */
export function queryPeers(
  client: Client,
  query: ClientQuery,
  own: LoopAnswer,
  callback: (outcome: QueryOutcome) => void,
): void {
  const { dedicated, owners } = client.context;
  const peers = peerAddressesOf(owners);
  const command = encodeCommand(['UMCTL', 'CLIENTS', ...encodeClientQuery(query)]);
  const results = [own];
  let failed: QueryOutcome | null = null;
  let left = peers.length;
  const collect = (outcome: QueryOutcome): void => {
    if ('failure' in outcome) failed ??= outcome;
    else results.push(outcome);
    if (--left === 0) callback(failed ?? mergeAnswers(results));
  };
  for (const peer of peers) {
    const sink = new PeerResultSink(client, peer, collect);
    // The connections that clients share may be blocked by CLIENT PAUSE or by a slot handover.
    const isSent = dedicated.control(peer).request(sink, 1, false, command, 0, command.length);
    if (!isSent) sink.fail(LOSS_REASONS.unreachable);
  }
  if (peers.length === 0) callback(own);
}

/** Handles UMCTL CLIENTS, which returns this proxy's share of the result. It never queries a third proxy. */
export function handlePeerQuery(client: Client, args: readonly Buffer[]): void {
  const query = parseClientQuery(args.slice(2).map((arg) => arg.toString('latin1')));
  if (query === null) client.reply(INVALID_QUERY);
  else askLoops(client, query, encodeClientResult);
}

class PeerResultSink extends GatheringSink {
  readonly isPart = true;
  readonly #peer: NodeAddress;
  readonly #callback: (outcome: QueryOutcome) => void;

  constructor(client: Client, peer: NodeAddress, callback: (outcome: QueryOutcome) => void) {
    super(client);
    this.#peer = peer;
    this.#callback = callback;
  }

  fail(reason: string): void {
    this.#callback({ failure: `proxy ${this.#peer} ${reason}` });
  }

  protected onWhole(): void {
    const reply = this.gathered.whole();
    this.gathered.forget();
    if (reply === null) this.fail('sent a reply larger than output_bytes_max');
    else if (isError(reply)) this.fail(`replied: ${reply.toString('utf8', 1)}`);
    else {
      const result = parseClientResult(reply);
      if (result === null) this.fail('sent an invalid reply');
      else this.#callback(result);
    }
  }

  protected onLoss(_source: BackendConnection, _count: number, loss: BackendLoss): void {
    this.fail(LOSS_REASONS[loss]);
  }
}
