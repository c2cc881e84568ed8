import type { NodeAddress } from '@undermoon/cluster-meta';
import { isRedirectionTo, type Redirection } from '../routing/read-redirection.ts';
import {
  errorReply,
  execAbortReply,
  REPLY_CROSS_SHARD_TRANSACTION,
  REPLY_LOCKED,
} from '../protocol/replies.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { PeerReplies } from './followed-replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import type {
  FollowingSink,
  RetryBudget,
  RedirectedCommands,
  Redirected,
  Repeated,
} from '../request/redirects.ts';
import { areTogether, isAnySlotBlocked } from '../forwarding/shard-slots.ts';
import { checkSlotServed } from '../forwarding/moved-reply.ts';
import { getBackendKind } from '../routing/backend-kind.ts';
import { refreshTopology } from '../request/refresh-topology.ts';

/** Maximum number of redirects to follow in a row. After that, the command waits for the routing tables to converge. */
const HOPS_MAX = 3;

/**
 * Follows redirects on behalf of standalone clients and for the parts of split commands, so that clients never see
 * them. A command is resent to the redirect target. If the target is unknown or the redirects form a loop, the
 * command is retried after the next routing table change or timer tick.
 */
export class Redirects implements RedirectedCommands<Client> {
  /** For each client, the objects that receive its replies from backends that redirect. */
  readonly #replies = new WeakMap<Client, PeerReplies>();
  /** The commands that the next `wake` routes by the routing table. */
  #waiting: Redirected<Client>[] = [];
  /** The keyless commands that the next `wake` sends to the same backend again. */
  #repeated: Repeated<Client>[] = [];

  get hasWaiting(): boolean {
    return this.#waiting.length + this.#repeated.length > 0;
  }

  getSink(client: Client, backend: BackendConnection): FollowingSink {
    let replies = this.#replies.get(client);
    if (replies === undefined) this.#replies.set(client, (replies = new PeerReplies(client)));
    return replies.of(backend);
  }

  /** Starts a command's deadline for retries. `runningMs` is a clock that stops while the event loop is not running. */
  createRetryBudget({ context }: Client): RetryBudget {
    return { untilMs: context.loop.runningMs + context.timeouts.deadlines.commandWaitMs, hops: 0 };
  }

  /** Sends a command to the target of a redirect. It waits instead if that is unknown, or after `HOPS_MAX` hops. */
  follow(
    redirected: Redirected<Client>,
    source: { readonly address: NodeAddress },
    to: Redirection,
  ): void {
    const { client, retryBudget } = redirected;
    const { groups, table } = getForwardingContext(client);
    // The error of a Redis Cluster node is kept for the message at the deadline.
    retryBudget.cause = to.cause;
    retryBudget.isLocked = isRedirectionTo(to, source.address, client.context.options.clientHost);
    // The target must be a known proxy or cluster node, and not the one that has sent the redirect.
    const group = groups.find(
      ({ address }, i) =>
        getBackendKind(table, i).redirects &&
        address !== source.address &&
        isRedirectionTo(to, address, client.context.options.clientHost),
    );
    // ASK to a known node says nothing new about the topology.
    if (group === undefined || to.isAsk !== true) refreshTopology(client.context);
    if (group === undefined || retryBudget.hops >= HOPS_MAX) this.#waiting.push(redirected);
    else {
      retryBudget.hops++;
      // The backend may have writes from now on, even if the routing table gives it no slot.
      group.isRedirectTarget = true;
      retry(redirected, group, to.isAsk === true);
    }
  }

  /** Like `again`, but at the next `wake`, for callers that may run in the middle of a routing table change. */
  defer(redirected: Redirected<Client>): void {
    this.#waiting.push(redirected);
  }

  repeat(repeated: Repeated<Client>): void {
    this.#repeated.push(repeated);
  }

  /** Retries the waiting commands. Called periodically, and when the routing table changes. */
  wake(): void {
    if (this.#repeated.length > 0) this.#retryRepeated();
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const redirected of waiting) {
      if (!redirected.client.isClosed) this.again(redirected);
    }
  }

  /** Routes a command by the current table. It keeps waiting while a slot is blocked, and fails at its deadline. */
  again(redirected: Redirected<Client>): void {
    const { client, retryBudget } = redirected;
    const context = getForwardingContext(client);
    const { slots, groups, loop, timeouts } = context;
    const [slot = 0] = redirected.slots;
    const group = groups[slots[slot] ?? -1];
    if (loop.runningMs >= retryBudget.untilMs) {
      const time = `within ${timeouts.deadlines.commandWaitMs} ms`;
      const { cause, isLocked = false } = retryBudget;
      const text =
        cause === undefined
          ? `CLUSTERDOWN no proxy served slot ${slot} ${time}`
          : `CLUSTERDOWN no node served slot ${slot} ${time}: ${cause}`;
      redirected.reject(isLocked && cause === undefined ? REPLY_LOCKED : errorReply(text));
    } else if (isAnySlotBlocked(context, redirected.slots)) this.#waiting.push(redirected);
    // If the slots now have several owners, the command is split and sent in parts if it can be, and fails otherwise.
    else if (redirected.splitAgain?.(context) === true) return;
    else if (!areTogether(context, redirected.slots)) {
      redirected.reject(execAbortReply(REPLY_CROSS_SHARD_TRANSACTION));
    } else if (group === undefined) {
      // No backend has the slot, so this yields the error for the client. With `true`, a local replica does not count.
      const error = checkSlotServed(context, slot, true);
      if (error !== null) redirected.reject(error);
    } else {
      retryBudget.hops = 0;
      retry(redirected, group, false);
    }
  }

  #retryRepeated(): void {
    const repeated = this.#repeated;
    this.#repeated = [];
    for (const one of repeated) {
      const { isClosed, context } = one.client;
      if (isClosed) continue;
      if (context.loop.runningMs >= one.retryBudget.untilMs) one.giveUp();
      else one.again();
    }
  }
}

/** Resends a command. For a client with CLIENT TRACKING, tracking is set up on the new backend first. */
function retry(redirected: Redirected<Client>, group: BackendGroup, isAsking: boolean): void {
  const { tracking, hasGivenUp } = redirected.client;
  if (hasGivenUp) redirected.client.destroy();
  else if (tracking === null) redirected.retry(group, isAsking);
  else tracking.trackAll(group, () => redirected.retry(group, isAsking));
}

/**
 * Returns the context in which other proxies are backends. On the cluster port, only the parts of split commands
 * use it.
 */
function getForwardingContext({ context }: Client): ProxyContext {
  return context.splitBy ?? context;
}
