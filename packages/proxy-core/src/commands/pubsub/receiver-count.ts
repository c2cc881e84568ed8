// The number that PUBLISH and SPUBLISH return. On the standalone port it covers the whole cluster. Receivers are
// counted before the message is sent, because a subscriber may unsubscribe as soon as it has the message.
import { ok } from '@undermoon/runtime';
import { errorReply } from '../../protocol/replies.ts';
import { queryPeers, type QueryOutcome } from '../../peers/client-queries.ts';
import type { Client } from '../../request/context.ts';
import { isInCluster } from '../../request/routes.ts';
import type { ClientQuery } from '../../event-loop/client-query.ts';
import type { QueuedPublish } from '../../session/transaction.ts';

/** A channel that a message is published to. */
type Destination = Omit<QueuedPublish, 'index'>;

/** The number of receivers of a message, or the error reply that replaces it if they cannot be counted. */
export type ReceiverCount = number | Buffer;

/**
 * Per-channel receiver counts from other event loops and proxies, cached while a client's buffered input is
 * dispatched. A count is valid for every command that arrived before it was taken, so a pipeline needs only one
 * query per channel.
 */
const remoteCounts = new WeakMap<Client, Map<string, ReceiverCount>>();

/** Counts the receivers of a message. `parkForReceivers` must have returned false for the current command. */
export function countReceivers(client: Client, destination: Destination): ReceiverCount {
  const remote =
    destination.remoteCount ?? remoteCounts.get(client)?.get(formatKey(destination)) ?? 0;
  return typeof remote === 'number' ? remote + countOnThisLoop(client, destination) : remote;
}

/**
 * Parks the client while receivers on other event loops and proxies are counted.
 * @param isPublishedHere Whether the messages go to a server of this proxy. Other proxies then only receive them
 * through their links to this one, and need no query unless a link has subscribed.
 * @returns Whether the client was parked. Its current command is then dispatched again.
 */
export function parkForReceivers(
  client: Client,
  destinations: readonly Destination[],
  isPublishedHere: boolean,
): boolean {
  // For a cluster client, no other event loop or proxy is asked. In Redis Cluster, too, the count is only local.
  if (isInCluster(client)) return false;
  const cached = remoteCounts.get(client);
  const missing = destinations.filter((one) => cached?.has(formatKey(one)) !== true);
  if (missing.length === 0) return false;
  const channels = missing.filter(({ isSharded }) => !isSharded);
  const shardChannels = missing.filter(({ isSharded }) => isSharded);
  const query: ClientQuery<'receivers'> = {
    kind: 'receivers',
    channels: channels.map(({ channel }) => channel.toString('latin1')),
    shardChannels: shardChannels.map(({ channel }) => channel.toString('latin1')),
  };
  const resume = (outcome: QueryOutcome<'receivers'>): void => {
    const counts = cached ?? new Map<string, ReceiverCount>();
    [...channels, ...shardChannels].forEach((destination, index) => {
      counts.set(formatKey(destination), getRemoteCount(client, destination, outcome, index));
    });
    remoteCounts.set(client, counts);
    // This dispatches the client's buffered commands, which use the counts.
    client.unpark();
    remoteCounts.delete(client);
    client.context.loop.output.flush();
  };
  let isSynchronous = true;
  let isParked = true;
  client.context.loops.query(query, (own) => {
    // `own` covers this proxy's event loops. `relayedCount` is how many of the channels other proxies subscribe to
    // here.
    if (!isPublishedHere || own.relayedCount > 0) {
      // The counts are valid only during `unpark`, which would be postponed within a dispatch.
      queryPeers(client, query, own, (outcome) => queueMicrotask(() => resume(outcome)));
    } else if (!isSynchronous) resume(ok(own));
    // Only a proxy with a single event loop replies synchronously, and then all receivers are on this one.
    else isParked = false;
  });
  isSynchronous = false;
  if (isParked) client.park();
  return isParked;
}

/** Like `parkForReceivers`, for EXEC. The counts stay with the transaction until its reply arrives. */
export function parkForQueuedReceivers(client: Client): boolean {
  const { transaction } = client.session;
  if (transaction === null || transaction.isAborted) return false;
  if (parkForReceivers(client, transaction.published, false)) return true;
  for (const queued of transaction.published) {
    queued.remoteCount = remoteCounts.get(client)?.get(formatKey(queued)) ?? 0;
  }
  return false;
}

/** Returns the number of receivers outside this event loop. Those on this loop are counted anew for each message. */
function getRemoteCount(
  client: Client,
  destination: Destination,
  outcome: QueryOutcome<'receivers'>,
  index: number,
): ReceiverCount {
  // The message is published regardless: one failed proxy must not silence the subscribers of all others.
  if (!outcome.ok) {
    return errorReply(
      `ERR the message was published, but its receivers could not be counted: ${outcome.message}`,
    );
  }
  return Math.max(0, (outcome.value.counts[index] ?? 0) - countOnThisLoop(client, destination));
}

function countOnThisLoop({ context }: Client, { channel, isSharded }: Destination): number {
  const { book } = context.pubsub;
  if (isSharded) {
    if (book.countActive('shard') === 0) return 0;
    return book.memberCount('shard', channel.toString('latin1'));
  }
  if (book.countActive('channel') + book.countActive('pattern') === 0) return 0;
  // Matching every pattern against the channel counts against the time slice of this event loop turn.
  context.loop.budget.charge(book.countActive('pattern') * channel.length);
  return book.receiverCount(channel.toString('latin1'));
}

function formatKey({ channel, isSharded }: Destination): string {
  return `${isSharded ? 's' : 'c'}${channel.toString('latin1')}`;
}
