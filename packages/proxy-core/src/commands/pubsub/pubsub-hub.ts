import { MARK_CHANNEL_PREFIX } from '@undermoon/migration/internal';
import { RespWriter } from '@undermoon/resp';
import {
  asPush,
  readMessagePayload,
  getSubscriptionCommand,
  writeConfirmation,
} from './pubsub-frames.ts';
import { parseKeyEvent, isClusterWide, isKeyspaceChannel, isServedKey } from './pubsub-scope.ts';
import { errorReply } from '../../protocol/replies.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { type Tenant, toClientChannel } from '../../protocol/tenant.ts';
import { seesInternalKeys } from '../../request/internal-keys.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import { getSlotRuns } from '../../routing/slot-runs.ts';
import { Subscriptions, type TopicKind } from '../../session/subscriptions.ts';
import { type Topic, TopicRegistry } from '../../session/topic-registry.ts';
import type { ProxyOptions } from '../../options/options.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import { PUBSUB_LINKS_LOST, PUBSUB_MESSAGES_DROPPED } from '../../stats/loop-counters.ts';
import type { Client, Pubsub } from '../../request/context.ts';
import { isReplicatedHere } from '../../request/routes.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import { KeyEvents, translatesEvents } from './key-events.ts';
import { toTenantMessage } from './tenant-message.ts';
import type { MessageSpan, SubscriberLink } from './subscriber-link.ts';
import {
  SubscriberLinks,
  type LinkListener,
  type SubscriberLinksOptions,
} from './subscriber-links.ts';
import type { PubsubStats } from '../../stats/proxy-stats.ts';
import { CHANNELS } from '../../protocol/channel-slots.ts';

const EMPTY = Buffer.alloc(0);
const IN_NO_CLUSTER = errorReply(
  'CLUSTERDOWN this proxy is not part of a cluster: subscribe on another proxy',
);
const TOO_MANY = errorReply('ERR max number of subscriptions reached');
const TOO_MANY_OF_CLIENT = errorReply('ERR max number of subscriptions per client reached');

export interface PubsubHubOptions extends SubscriberLinksOptions {
  /** Maximum number of subscriptions of one client. */
  readonly perClientMax: number;
  /** Maximum number of subscriptions across all clients of the event loop. */
  readonly subscriptionsMax: number;
  readonly databases: number;
}

export function getPubsubOptions(
  options: ProxyOptions,
): Pick<
  PubsubHubOptions,
  | 'perClientMax'
  | 'subscriptionsMax'
  | 'messageBytesMax'
  | 'idleMs'
  | 'briefWaitMs'
  | 'upstream'
  | 'databases'
> {
  return {
    perClientMax: options.subscriptionsPerClientMax,
    subscriptionsMax: options.subscriptionsMax,
    messageBytesMax: options.pubsubMessageBytesMax,
    idleMs: options.dedicatedIdleMs,
    briefWaitMs: options.briefWaitMs,
    upstream: options.upstream,
    databases: options.databases,
  };
}

/**
 * Pub/Sub state and message delivery for the clients of one event loop.
 *
 * However many clients want a topic, the loop subscribes to it once per link, and copies each message to those clients.
 * A topic's `members` are ordinary clients, and its `links` are other proxies that subscribe through this one.
 */
export class PubsubHub implements Pubsub, LinkListener<Client> {
  readonly #options: PubsubHubOptions;
  readonly #counters: Float64Array;
  /** The topics of this event loop, with their subscribers. */
  readonly book: TopicRegistry<Client> = new TopicRegistry<Client>();
  readonly #links: SubscriberLinks<Client>;
  /** Delivers the keyspace notifications whose database number or key has to be translated for the client. */
  readonly #keyEvents: KeyEvents;
  /** The total number of subscriptions, and the number of clients that have any. */
  #subscriptionCount = 0;
  #clientCount = 0;
  /** Determines where to subscribe. */
  #table: RoutingTable = EMPTY_TABLE;
  /** Determines where to publish, by indexes into `#groups`. `null` until the first `useTable`. */
  #routes: RoutingTable | null = null;
  #groups: readonly BackendGroup[] = [];
  /** The indexes of the local servers that have slots, to which every proxy subscribes. The first one publishes. */
  #publishers: readonly number[] = [];
  /** The one link to a Redis Cluster whose messages are delivered. `null` until the first message. */
  #busSource: SubscriberLink | null = null;

  constructor(loop: DataLoop, options: PubsubHubOptions, counters: Float64Array) {
    this.#options = options;
    this.#counters = counters;
    const parts = { book: this.book, listener: this };
    this.#links = new SubscriberLinks(loop, options, parts);
    this.#keyEvents = new KeyEvents(this.book, this.#links);
  }

  stats(): PubsubStats {
    return {
      channelCount: this.book.countActive('channel'),
      patternCount: this.book.countActive('pattern'),
      shardChannelCount: this.book.countActive('shard'),
      clientCount: this.#clientCount,
      linkCount: this.#links.linkCount,
      readyLinkCount: this.#links.readyCount,
    };
  }

  findPublisher(channel: Buffer): BackendGroup | undefined {
    // Without a local server, the proxy that owns the channel's slot publishes.
    const index = this.#publishers[0] ?? this.#routes?.slots[CHANNELS.getKeySlot(channel)];
    return this.#groups[index ?? -1];
  }

  /**
   * Applies a new routing table. `routes` and `groups` determine where messages are published; they include other
   * proxies if this one has no servers.
   */
  useTable(table: RoutingTable, routes: RoutingTable, groups: readonly BackendGroup[]): void {
    // Keep publishing on the same server while it is local. A server that was just added, such as a promoted
    // replica, has no subscriptions yet, so messages published there would be lost.
    const publisher = this.#routes?.localNodes[this.#publishers[0] ?? -1];
    const owners = new Set(getSlotRuns(routes.slots).map(({ value }) => value));
    const rank = (index: number): number => Number(routes.localNodes[index] !== publisher);
    this.#publishers = [...owners]
      .filter((index) => index >= 0 && index < routes.peerStart)
      .toSorted((a, b) => rank(a) - rank(b) || a - b);
    this.#table = table;
    this.#routes = routes;
    this.#groups = groups;
    this.#links.useTable(table);
    if (isUnassigned(table)) this.#closeSubscribers();
    for (const topic of this.book.all('shard')) {
      const slot = CHANNELS.getLatin1Slot(topic.name);
      // A negative value means that no local server owns the slot.
      if ((table.slots[slot] ?? -1) < 0) this.#evict(topic, [...topic.members, ...topic.links]);
      const former = topic.owner;
      this.#links.reconcile(topic);
      if (former !== null && topic.owner !== former) this.onMoved(topic);
    }
  }

  /** Handles SUBSCRIBE and its variants. `names` are latin1 strings that include the prefix of the client's tenant. */
  subscribe(client: Client, kind: TopicKind, names: readonly string[]): void {
    if (isUnassigned(this.#table)) {
      client.reply(IN_NO_CLUSTER);
      client.endAfterReplies();
      return;
    }
    const added = [...new Set(names)].filter(
      (name) => client.session.subscriptions?.[kind].has(name) !== true,
    );
    const error = this.#checkLimits(client, added.length);
    if (error !== null) {
      client.reply(error);
      return;
    }
    this.#subscriptionCount += added.length;
    const topics = added.map((name) => {
      const topic = this.book.retain(kind, name, needsClusterScope(client, kind, name));
      this.#links.reconcile(topic);
      this.#keyEvents.add(client, topic);
      return topic;
    });
    const owners = topics.map(({ owner }) => owner);
    // The client is confirmed after the servers have confirmed, so that it gets what is published from then on.
    // `#confirm` pushes the confirmations, and the empty reply only ends the wait.
    const onConfirmed = (): void => {
      // A shard channel's slot has just moved, so the server that has confirmed will not get its messages.
      const isMissed =
        kind === 'shard' && topics.some(({ owner }, i) => owner === null || owner !== owners[i]);
      this.#confirm(client, kind, names, topics);
      client.replyDeferred(EMPTY);
      if (isMissed && client.context.isStandalone && !client.isClosed) this.#disconnect([client]);
    };
    // Another proxy stops waiting at the same time, and has to disconnect only its new subscriber.
    const onLate = (): void =>
      this.#disconnect(client.session.isPeerLink || client.isClosed ? [] : [client]);
    const needsPeers = added.some((name) => needsClusterScope(client, kind, name));
    const isWaiting = this.#links.awaitConfirmations(topics, needsPeers, onConfirmed, onLate);
    if (isWaiting) client.deferReply();
    else this.#confirm(client, kind, names, topics);
  }

  unsubscribe(client: Client, kind: TopicKind, names: readonly string[]): void {
    client.push(this.endSubscriptions(client, kind, names));
    client.flushPushes();
  }

  /** Ends the named subscriptions, or all of this kind if `names` is empty, and returns the confirmations. */
  endSubscriptions(client: Client, kind: TopicKind, names: readonly string[]): Buffer {
    const { session } = client;
    const subscribed = session.subscriptions;
    const all = names.length > 0 ? names : [...(subscribed?.[kind] ?? [])];
    const writer = new RespWriter(session.protocol);
    const command = getSubscriptionCommand(kind, false);
    for (const name of all) {
      if (subscribed?.[kind].has(name) === true) this.#end(client, subscribed, kind, name);
      const shown = toClientChannel(session.tenant, name);
      writeConfirmation(writer, command, shown, subscribed?.shownCount(kind) ?? 0);
    }
    if (all.length === 0) {
      writeConfirmation(writer, command, null, subscribed?.shownCount(kind) ?? 0);
    }
    this.#updateClientCount(client, subscribed);
    return writer.take();
  }

  /** Ends all subscriptions of a client without confirmations. */
  forget(client: Client): void {
    const { subscriptions } = client.session;
    if (subscriptions === null) return;
    for (const kind of ['channel', 'pattern', 'shard'] as const) {
      for (const name of subscriptions[kind]) this.#end(client, subscriptions, kind, name);
    }
    this.#updateClientCount(client, subscriptions);
  }

  async flush(proxies: readonly string[]): Promise<void> {
    if (this.#clientCount > 0) await this.#links.flush(proxies);
  }

  tick(): void {
    this.#links.tick();
    // Any local master can carry messages, so one that is down must not stop them all.
    const [first = -1, ...others] = this.#publishers;
    const isDown = this.#groups[first]
      ?.connections()
      .some(({ hasFailedToConnect }) => hasFailedToConnect);
    if (isDown === true) this.#publishers = [...others, first];
  }

  destroy(): void {
    this.#links.destroy();
  }

  /** Delivers a message or keyspace notification from a link to the subscribers that may see it. */
  onMessage(link: SubscriberLink, bytes: Buffer, { start, end, parts }: MessageSpan): void {
    const { kind } = parts;
    const channel = bytes.toString('latin1', parts.channelStart, parts.channelEnd);
    const name =
      kind === 'pattern' ? bytes.toString('latin1', parts.nameStart, parts.nameEnd) : channel;
    const topic = this.book.find(kind, name);
    // Messages on the mark channels are the proxy's own dummy writes, such as those for WAIT.
    if (topic === undefined || channel.startsWith(MARK_CHANNEL_PREFIX)) return;
    const { address } = link.options;
    // Only other proxies speak UMCTL, and only the nodes of a Redis Cluster share messages.
    const isPeer = link.options.kind.isProxy;
    const isEvent = kind !== 'shard' && isKeyspaceChannel(channel);
    const payload = isEvent ? readMessagePayload(bytes, parts, end) : '';
    const event = isEvent ? parseKeyEvent(channel, payload, this.#options) : null;
    const { sharesMessages } = link.options.kind;
    if (sharesMessages && !isEvent && kind !== 'shard' && !this.#claimBusSource(link)) return;
    // During a migration, a Redis Cluster node executes commands for slots that it does not own yet.
    const isServed =
      event !== null &&
      (sharesMessages ||
        isServedKey(event, address, this.#links.findFormerTable(link) ?? this.#table));
    // Drop notifications about keys that this server stores but does not serve. Another proxy has done that itself.
    if (isEvent && !isPeer && !isServed) return;
    const frames = new SharedFrame(bytes, start, end);
    const isInternal = event?.key.startsWith(RESERVED_KEY_PREFIX) === true;
    if (event !== null) this.#keyEvents.deliver(topic, event);
    // A notification can be passed on untranslated only if clients know its database by the same number as the server.
    const hasClientNumber = event?.database === 0 || this.#options.upstream !== null;
    const isForeignEvent = isEvent && isPeer;
    for (const client of topic.members) {
      // As in Redis Cluster, cluster clients get only the notifications of the node that they are connected to.
      if (isForeignEvent && !client.context.isStandalone) continue;
      // `#keyEvents` has served the clients that need a translation.
      if (isEvent && (!hasClientNumber || translatesEvents(client))) continue;
      if (isInternal && !seesInternalKeys(client)) continue;
      const frame = frames.viewAs(client.session.tenant)?.encodeFor(client);
      if (frame !== undefined) client.push(frame);
    }
    // Never relay between proxies: each has its own link to the proxy that the message came from.
    if (isPeer) return;
    for (const client of topic.links) client.push(frames.encodeFor(client));
  }

  /** Called when a link has dropped a message that exceeded the size limit. */
  onDropped(link: SubscriberLink): void {
    this.#count(PUBSUB_MESSAGES_DROPPED);
    this.#disconnect(this.#listDependents(link, true));
  }

  /** Disconnects the subscribers that may have missed a message, as the restart of a Redis server would. */
  onGap(link: SubscriberLink): void {
    // A new link is no gap for a shard channel, whose subscription follows its slot.
    this.#disconnect(this.#listDependents(link, link.hasBeenDown));
  }

  onMoved(topic: Topic<Client>): void {
    this.#evict(topic, [...topic.links]);
    this.#disconnect([...topic.members]);
  }

  #listDependents(
    { options, isActive }: SubscriberLink,
    includesShards: boolean,
  ): ReadonlySet<Client> {
    const topics = [...this.book.all('channel'), ...this.book.all('pattern')];
    const clients = topics.flatMap(({ kind, name, members, links }) => {
      // The other nodes of a Redis Cluster have delivered the published messages.
      if (options.kind.sharesMessages && !isKeyspaceChannel(name)) return [];
      if (!options.kind.isProxy) return [...members, ...links];
      return [...members].filter((client) => needsClusterScope(client, kind, name));
    });
    const shards = includesShards ? [...this.book.all('shard')] : [];
    const ofShards = shards
      .flatMap(({ owner, members, links }) =>
        owner === options.address ? [...members, ...links] : [],
      )
      // A cluster client is told instead that the slot has moved.
      .filter(({ context }) => isActive || context.isStandalone);
    return new Set([...clients, ...ofShards]);
  }

  /** Disconnects the topic's subscribers, as Redis does when their user loses the permission for a channel. */
  onRejected({ members, links }: Topic<Client>): void {
    this.#disconnect([...members, ...links]);
  }

  onLost(link: SubscriberLink): void {
    this.#count(PUBSUB_LINKS_LOST);
    if (link === this.#busSource) {
      this.#busSource = null;
      this.#disconnect(this.#listSubscribers(['channel', 'pattern']));
    }
    this.#reportGap();
  }

  /** Called when a link has connected. Clients that were confirmed while it was down may have missed messages. */
  onReady(): void {
    this.#reportGap();
  }

  /**
   * Disconnects the subscribers of a single upstream server, because they may have missed messages. A client of Redis
   * relies on getting every message for as long as it stays connected.
   */
  #reportGap(): void {
    // Several servers have `onGap` instead, so that the messages of the others keep arriving during an outage.
    if (!this.#table.isSingleServer) return;
    this.#disconnect(this.#listSubscribers(['channel', 'pattern', 'shard']));
  }

  #disconnect(subscribers: Iterable<Client>): void {
    for (const client of subscribers) {
      client.flushPushes();
      this.forget(client);
      client.endAfterReplies();
    }
  }

  #listSubscribers(kinds: readonly TopicKind[]): ReadonlySet<Client> {
    const topics = kinds.flatMap((kind) => [...this.book.all(kind)]);
    return new Set(topics.flatMap(({ members }) => [...members]));
  }

  /**
   * Disconnects all subscribers after the proxy has left its cluster. Clients only resubscribe elsewhere when their
   * connection closes.
   */
  #closeSubscribers(): void {
    for (const client of this.#listSubscribers(['channel', 'pattern'])) client.destroy();
  }

  /**
   * Makes `link` the source of published messages unless a working link already is, and returns whether `link` is the
   * source. Every node of a Redis Cluster delivers all messages, so only one link counts, until it fails. What the
   * others have received by then is gone, so `onLost` reports a gap.
   */
  #claimBusSource(link: SubscriberLink): boolean {
    if (this.#busSource?.isReady !== true) this.#busSource = link;
    return this.#busSource === link;
  }

  #count(counter: number): void {
    this.#counters[counter] = (this.#counters[counter] ?? 0) + 1;
  }

  #checkLimits({ session }: Client, added: number): Buffer | null {
    const { perClientMax, subscriptionsMax } = this.#options;
    const ofClient = (session.subscriptions?.count ?? 0) + added;
    // A peer subscribes on behalf of all its clients, so the per-client limit does not apply.
    if (session.isPeerLink) return ofClient > subscriptionsMax ? TOO_MANY : null;
    if (ofClient > perClientMax) return TOO_MANY_OF_CLIENT;
    return this.#subscriptionCount + added > subscriptionsMax ? TOO_MANY : null;
  }

  /**
   * Confirms the subscriptions to the client, which receives messages from then on. `names` are all the arguments of
   * its command, and `topics` only those that it was not subscribed to yet.
   */
  #confirm(
    client: Client,
    kind: TopicKind,
    names: readonly string[],
    topics: readonly Topic<Client>[],
  ): void {
    const { session } = client;
    // A client that has disconnected is cleaned up like one that gets an error, but there is nothing to send.
    const error = client.isClosed
      ? EMPTY
      : (checkShardOwner(client, kind, names) ?? findRejection(topics));
    if (error !== null) {
      for (const topic of topics) this.#leave(client, topic);
      if (error.length > 0) client.push(error);
      client.flushPushes();
      return;
    }
    const subscriptions = session.subscriptions ?? new Subscriptions();
    if (session.subscriptions === null && !session.isPeerLink) this.#clientCount++;
    session.subscriptions = subscriptions;
    for (const topic of topics) this.book.addSubscriber(topic, client, session.isPeerLink);
    const writer = new RespWriter(session.protocol);
    for (const name of names) {
      subscriptions.add(kind, name);
      const count = subscriptions.shownCount(kind);
      writeConfirmation(
        writer,
        getSubscriptionCommand(kind, true),
        toClientChannel(session.tenant, name),
        count,
      );
    }
    session.onSubscriptionsChanged();
    client.push(writer.take());
    client.flushPushes();
  }

  /** Ends one confirmed subscription, without notifying the client. */
  #end(client: Client, subscriptions: Subscriptions, kind: TopicKind, name: string): void {
    subscriptions.delete(kind, name);
    const topic = this.book.find(kind, name);
    if (topic === undefined || !(topic.members.has(client) || topic.links.has(client))) return;
    this.book.removeSubscriber(topic, client);
    this.#leave(client, topic);
  }

  /** Releases the client's reference to a topic, confirmed or not. The last release unsubscribes on the links. */
  #leave(client: Client, topic: Topic<Client>): void {
    this.#subscriptionCount--;
    this.#keyEvents.remove(client, topic);
    this.book.release(topic, needsClusterScope(client, topic.kind, topic.name));
    this.#links.reconcile(topic);
  }

  #updateClientCount({ session }: Client, before: Subscriptions | null): void {
    session.onSubscriptionsChanged();
    // That call resets `session.subscriptions` to `null` if none is left.
    if (before !== null && session.subscriptions === null && !session.isPeerLink) {
      this.#clientCount--;
    }
  }

  /**
   * Unsubscribes cluster clients from a shard channel whose slot has migrated, so that they resubscribe on the new
   * owner.
   */
  #evict({ name }: Topic<Client>, clients: readonly Client[]): void {
    for (const client of clients) {
      const { subscriptions } = client.session;
      // Standalone clients know no slots, and a replica keeps serving the channels of its master.
      const staysSubscribed =
        client.context.isStandalone ||
        isReplicatedHere(client.context, CHANNELS.getLatin1Slot(name));
      if ((staysSubscribed && !client.session.isPeerLink) || subscriptions === null) continue;
      this.#end(client, subscriptions, 'shard', name);
      const writer = new RespWriter(client.session.protocol);
      const command = getSubscriptionCommand('shard', false);
      const shown = toClientChannel(client.session.tenant, name);
      writeConfirmation(writer, command, shown, subscriptions.shownCount('shard'));
      this.#updateClientCount(client, subscriptions);
      client.push(writer.take());
    }
  }
}

/** A message shared by all its recipients. The RESP3 encoding is created on first use. */
class SharedFrame {
  readonly #frame: Buffer;
  #push: Buffer | null = null;
  /** The cached results of `viewAs`, by the channel prefix of the tenant. `null` until a tenant needs one. */
  #views: Map<string, SharedFrame | null> | null = null;

  constructor(bytes: Buffer, start: number, end: number) {
    this.#frame = Buffer.allocUnsafe(end - start);
    bytes.copy(this.#frame, 0, start, end);
  }

  /** Returns the message as a tenant sees it, or `null` if it must not see it. */
  viewAs(tenant: Tenant | null): SharedFrame | null {
    return tenant === null ? this : this.#getView(tenant);
  }

  // Cold path: only for tenants.
  #getView(tenant: Tenant): SharedFrame | null {
    const views = (this.#views ??= new Map<string, SharedFrame | null>());
    const id = tenant.channelPrefix;
    if (!views.has(id)) {
      const frame = toTenantMessage(this.#frame, tenant);
      views.set(id, frame === null ? null : new SharedFrame(frame, 0, frame.length));
    }
    return views.get(id) ?? null;
  }

  encodeFor({ session }: Client): Buffer {
    return session.protocol === 2 ? this.#frame : (this.#push ??= asPush(this.#frame));
  }
}

/**
 * Checks whether the metadata says that the proxy is in no cluster. Epoch 0 means that it has not received any
 * metadata yet.
 */
function isUnassigned({ epoch, clusterName, localNodes }: RoutingTable): boolean {
  return epoch > 0 && clusterName === null && localNodes.length === 0;
}

function needsClusterScope({ context, session }: Client, kind: TopicKind, name: string): boolean {
  return isClusterWide(kind, name, {
    isStandalone: context.isStandalone,
    isPeerLink: session.isPeerLink,
  });
}

function findRejection(topics: readonly Topic<Client>[]): Buffer | null {
  const text = topics.find(({ rejection }) => rejection !== null)?.rejection ?? null;
  return text === null ? null : errorReply(text);
}

/** Checks slot ownership again, since the slot may have migrated while the server was confirming the subscription. */
function checkShardOwner(
  { context }: Client,
  kind: TopicKind,
  names: readonly string[],
): Buffer | null {
  const [name] = names;
  if (
    kind !== 'shard' ||
    name === undefined ||
    isReplicatedHere(context, CHANNELS.getLatin1Slot(name))
  )
    return null;
  // Returns MOVED or an error unless the slot is served here. `true` means that a local replica does not count.
  return checkSlotServed(context, CHANNELS.getLatin1Slot(name), true);
}
