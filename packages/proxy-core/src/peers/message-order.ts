// Keeps a standalone client's messages to one channel in order. A transaction publishes on its own shard, at the instant
// of its writes, and subscribers get each server's messages on another link. So a message for another server than the
// one before it waits until the subscribers' proxies have flushed their links to that one.
import { LONGER_WAIT_FACTOR, waitBriefly } from '../backend/brief-wait.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { getMode } from '../forwarding/find-path.ts';
import { queryPeers } from './client-queries.ts';
import type { Client } from '../request/context.ts';
import { hasOneShard } from '../routing/routing-table.ts';
import { getShards } from '../routing/slot-shards.ts';
import { type MessageSource, SentMessages } from '../session/sent-messages.ts';
import type { Transaction } from '../session/transaction.ts';
import { CHANNELS } from '../protocol/channel-slots.ts';

/** A client that has used this many channels flushes, so that they can be forgotten. */
const CHANNELS_MAX = 256;

/** Checks whether a PUBLISH could pass a message of the client's transactions. */
export function followsTransaction({ session }: Client, channel: Buffer): boolean {
  return session.sentMessages?.sources.has(toSlot(channel)) === true;
}

/** Must be awaited before an operation of the commit protocol publishes, which it does where PUBLISH would. */
export async function flushTransactionMessages(client: Client): Promise<void> {
  const { session } = client;
  const sent = session.sentMessages;
  session.hasPublished = true;
  if (sent !== null) await (sent.sources.size > 0 ? flush(client, sent, []) : sent.flushed);
}

/** Checks whether a transaction that is sent to its shard needs `flushMessages` first. */
export function mayPassMessages(client: Client, transaction: Transaction): boolean {
  if (!isOrdered(client, transaction)) return false;
  const { sentMessages, hasPublished } = client.session;
  const source = findSource(client, transaction);
  if (source !== null && hasPublished) return true;
  const sources = sentMessages?.sources;
  if (sources === undefined) return false;
  const isElsewhere = (earlier?: MessageSource): boolean =>
    earlier !== undefined && earlier.name !== source?.name;
  return (
    sources.size >= CHANNELS_MAX ||
    transaction.published.some(({ channel }) => isElsewhere(sources.get(toSlot(channel))))
  );
}

/** Resolves once the client's messages so far have reached their subscribers. No reply may be pending. */
export function flushMessages(client: Client, { published }: Transaction): Promise<unknown> {
  const { session, context } = client;
  const own = session.hasPublished
    ? published.flatMap(({ channel }) => context.pubsub.findPublisher(channel) ?? [])
    : [];
  session.hasPublished = false;
  const proxies = own.map((group) => getProxy(client, group));
  return flush(client, (session.sentMessages ??= new SentMessages()), proxies);
}

/** Must be called when a transaction is sent to its shard. */
export function recordMessages(client: Client, transaction: Transaction): void {
  if (!isOrdered(client, transaction)) return;
  const { session } = client;
  const source = findSource(client, transaction);
  if (source === null) session.hasPublished = true;
  else
    for (const { channel } of transaction.published)
      (session.sentMessages ??= new SentMessages()).sources.set(toSlot(channel), source);
}

function isOrdered(client: Client, { published }: Transaction): boolean {
  const { context } = client;
  return (
    published.length > 0 &&
    context.isStandalone &&
    getMode(client) !== 'unlocked' &&
    !hasOneShard(context.table)
  );
}

/** Returns `null` for the local server that takes PUBLISH. */
function findSource(
  client: Client,
  { slot, published: [first] }: Transaction,
): MessageSource | null {
  const { groups, table, pubsub } = client.context;
  // A transaction without keys goes to the first backend.
  const group = groups[table.slots[slot] ?? 0];
  if (group === undefined || first === undefined) return null;
  if (!group.isProxy && group === pubsub.findPublisher(first.channel)) return null;
  return { name: `${group.address} ${getShards(table)[slot]}`, proxy: getProxy(client, group) };
}

function getProxy({ context }: Client, group: BackendGroup): string {
  return group.isProxy
    ? group.address
    : (context.options.announceAddress ?? context.addresses.address);
}

/** A proxy that does not answer is waited for only briefly, so that its subscribers cannot stop a publisher. */
function flush(client: Client, sent: SentMessages, others: readonly string[]): Promise<unknown> {
  const { loops, clock, pubsub, options } = client.context;
  const proxies = [
    ...new Set([...others, ...Array.from(sent.sources.values(), ({ proxy }) => proxy)]),
  ];
  sent.sources.clear();
  const query = { kind: 'flush', proxies } as const;
  const all = Promise.all([
    new Promise((resolve) => loops.query(query, resolve)),
    new Promise((resolve) => queryPeers(client.underlying, query, undefined, resolve)),
  ]);
  return (sent.flushed = waitBriefly(clock, pubsub, options.briefWaitMs * LONGER_WAIT_FACTOR, all));
}

function toSlot(channel: Buffer): number {
  return CHANNELS.getKeySlot(channel);
}
