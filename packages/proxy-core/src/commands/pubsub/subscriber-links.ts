// A link is a subscriber connection to a Redis server or to another proxy. It is active while that side has slots,
// because clients publish only there.
//
// Invariant: a subscriber gets every message of an active link, or is told of the gap when that has ended. To avoid gaps
// in planned work, a link opens before it becomes active, and is flushed afterwards.
import { randomUUID } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { ProxyOptions } from '../../options/options.ts';
import { RESERVED_CHANNEL_PREFIX } from '../../protocol/reserved-names.ts';
import { toPeerIndex, type RoutingTable, SLOT_UNCOVERED } from '../../routing/routing-table.ts';
import { getSlotRuns } from '../../routing/slot-runs.ts';
import type { Topic, TopicRegistry } from '../../session/topic-registry.ts';
import type { BackendEndpoint } from '../../backend/backend-endpoint.ts';
import { LONGER_WAIT_FACTOR, startBriefWait } from '../../backend/brief-wait.ts';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import {
  type LinkOwner,
  type MessageSpan,
  type TopicName,
  SubscriberLink,
  type LinkOptions,
} from './subscriber-link.ts';
import { CHANNELS } from '../../protocol/channel-slots.ts';

const SHARD_RETRY_MS = 500;
/** How long a link outlasts its reason. A proxy may get new metadata later, and roles arrive before slots. */
const LINGER_MS = 10_000;

export interface SubscriberLinksOptions extends Omit<
  LinkOptions,
  keyof BackendEndpoint | 'address'
> {
  readonly getEndpoint: (address: NodeAddress) => BackendEndpoint;
  /** Idle time after which an unused link is closed. */
  readonly idleMs: number;
  /** Times `LONGER_WAIT_FACTOR`, this is how long a subscription waits for one slow server among several. */
  readonly briefWaitMs: number;
  readonly upstream: ProxyOptions['upstream'];
}

export interface LinkListener<S> {
  onMessage(link: SubscriberLink, bytes: Buffer, span: MessageSpan): void;
  /** Called when a message exceeded the size limit and was dropped. */
  onDropped(link: SubscriberLink): void;
  /** Called when messages of a link may have been lost, and that link is up again or no longer needed. */
  onGap(link: SubscriberLink): void;
  /** Called when `topic.rejection` has been set. */
  onRejected(topic: Topic<S>): void;
  /** Called when a link has lost an established connection. */
  onLost(link: SubscriberLink): void;
  /** Called when a shard channel has left its server. Its first messages on the next one may be missed. */
  onMoved(topic: Topic<S>): void;
  /** Called when a link has connected, before the subscriptions that wait for it are confirmed. */
  onReady(): void;
}

/**
 * Manages the subscriber links of one event loop: one per local server while any client is subscribed, and one per
 * peer proxy while any subscription is cluster-wide. Shard channels are subscribed only on the owner of their slot.
 */
export class SubscriberLinks<S> implements LinkOwner {
  readonly #loop: DataLoop;
  readonly #options: SubscriberLinksOptions;
  readonly #registry: TopicRegistry<S>;
  readonly #listener: LinkListener<S>;
  readonly #links = new Map<NodeAddress, SubscriberLink>();
  #table: RoutingTable | null = null;
  /** The addresses whose links are active. */
  #active: ReadonlySet<NodeAddress> = new Set();
  /** The local masters that are still replicas, or not yet known to be promoted. */
  #promoted: ReadonlySet<NodeAddress> = new Set();
  /** The links to former local masters that are being flushed, each with the last table that listed its server. */
  readonly #retired = new Map<SubscriberLink, RoutingTable>();
  /** The proxies that have had slots and the servers that were being promoted, until their links are closed. */
  readonly #lingering = new Map<
    NodeAddress,
    { readonly isPeer: boolean; readonly untilMs: number }
  >();
  /**
   * The number of channels and patterns subscribed on the local servers and on other proxies, excluding shard
   * channels.
   */
  #ownCount = 0;
  #peerCount = 0;
  /** True if some shard channel currently has no owner. */
  #hasUnassigned = false;
  /** When `tick` last retried the shard channels without an owner, in `loop.nowMs` time. */
  #assignedAtMs = 0;

  constructor(
    loop: DataLoop,
    options: SubscriberLinksOptions,
    parts: { readonly book: TopicRegistry<S>; readonly listener: LinkListener<S> },
  ) {
    this.#loop = loop;
    this.#options = options;
    this.#registry = parts.book;
    this.#listener = parts.listener;
  }

  get linkCount(): number {
    return this.#links.size;
  }

  get readyCount(): number {
    let count = 0;
    for (const link of this.#links.values()) if (link.isReady) count++;
    return count;
  }

  /** Applies a new routing table. The caller must then reconcile all shard channels. */
  useTable(table: RoutingTable): void {
    const former = this.#table ?? table;
    this.#table = table;
    const untilMs = this.#loop.nowMs + LINGER_MS;
    for (const { address } of former.peers)
      if (this.#links.has(address)) this.#lingering.set(address, { isPeer: true, untilMs });
    const owners = getSlotRuns(table.slots).flatMap(({ value }) => findAddress(table, value) ?? []);
    this.#active = new Set(this.#isManaged ? owners : table.localNodes);
    // A master that is yielding is awaited too, but has served before.
    const isNew = (address: NodeAddress): boolean =>
      this.#promoted.has(address) ||
      !(former.localNodes.includes(address) || former.awaitedMasters.has(address));
    this.#promoted = new Set([...table.awaitedMasters].filter(isNew));
    for (const address of this.#promoted) this.#lingering.set(address, { isPeer: false, untilMs });
    for (const address of table.localNodes) this.#lingering.delete(address);
    if (table.clusterName !== former.clusterName) this.#lingering.clear();
    const current = new Set([...this.#listTargets(false), ...this.#listTargets(true)]);
    for (const [address, link] of Array.from(this.#links)) {
      if (current.has(address)) this.#updateLink(link);
      else if (link.isActive && this.#isManaged) this.#retire(link, former);
      else this.#closeLink(address, link);
    }
    if (this.#ownCount > 0) this.#ensureLinks(false);
    if (this.#peerCount > 0) this.#ensureLinks(true);
  }

  /** Returns the table by which a link's keyspace notifications are filtered, if that is not the current one. */
  findFormerTable(link: SubscriberLink): RoutingTable | undefined {
    return this.#retired.get(link);
  }

  /** An upstream has no planned work, so only a link that has failed has a gap. */
  get #isManaged(): boolean {
    return this.#options.upstream === null;
  }

  #updateLink(link: SubscriberLink): void {
    if (!this.#isManaged) return;
    const { address } = link.options;
    const wasActive = link.isActive;
    link.isMuted = this.#promoted.has(address);
    link.isActive = this.#active.has(address) && !link.isMuted;
    if (wasActive && !link.isActive)
      link.flush((isComplete) => isComplete || this.#listener.onGap(link));
    // A proxy that has restarted is about to get its masters back.
    else if (!link.isActive && !link.isReady) link.retryNow();
  }

  /** Closes the link to a former master after its last messages. */
  #retire(link: SubscriberLink, former: RoutingTable): void {
    this.#links.delete(link.options.address);
    this.#retired.set(link, former);
    link.isActive = false;
    link.flush((isComplete) => {
      if (!this.#retired.delete(link)) return;
      link.destroy();
      if (!isComplete) this.#listener.onGap(link);
    });
  }

  /**
   * Subscribes or unsubscribes on the links to match the current interest in `topic`. Its `refCount` counts all
   * subscriptions, and `clusterWideRefCount` those that also need the messages of other proxies.
   */
  reconcile(topic: Topic<S>): void {
    if (topic.kind === 'shard') {
      this.#assignShardChannel(topic);
      return;
    }
    const isSubscribedLocally = topic.refCount > 0;
    if (isSubscribedLocally !== topic.isSubscribedLocally) {
      topic.isSubscribedLocally = isSubscribedLocally;
      if (isSubscribedLocally && this.#ownCount === 0) this.#ensureLinks(false);
      this.#ownCount += isSubscribedLocally ? 1 : -1;
      this.#setSubscribedOnAll(topic, isSubscribedLocally, false);
    }
    const isSubscribedOnPeers = topic.clusterWideRefCount > 0;
    if (isSubscribedOnPeers === topic.isSubscribedOnPeers) return;
    topic.isSubscribedOnPeers = isSubscribedOnPeers;
    if (isSubscribedOnPeers && this.#peerCount === 0) this.#ensureLinks(true);
    this.#peerCount += isSubscribedOnPeers ? 1 : -1;
    this.#setSubscribedOnAll(topic, isSubscribedOnPeers, true);
  }

  /**
   * Calls `done` asynchronously once all reachable servers have confirmed these subscriptions. One of several servers
   * is awaited only briefly, unless it owns a shard channel: its link subscribes as soon as it can.
   * @param needsPeers False for a subscriber that gets nothing from other proxies. Two proxies would wait for each other.
   * @param onLate Called when such a server has confirmed after all, so that its first messages may be missing.
   * @returns `false`, without calling `done`, if they already have.
   */
  awaitConfirmations(
    topics: readonly Topic<S>[],
    needsPeers: boolean,
    done: () => void,
    onLate: () => void,
  ): boolean {
    const isSubscribedLocally = topics.some((topic) => topic.isSubscribedLocally);
    // Only a shard channel has an `owner`: the address of the one link that subscribes to it.
    const owners = new Set(topics.map(({ owner }) => owner));
    const waitMs = this.#options.briefWaitMs * LONGER_WAIT_FACTOR;
    let remaining = 0;
    const onConfirmed = (): void => {
      remaining--;
      if (remaining === 0) done();
    };
    for (const [address, link] of this.#links) {
      const isInvolved =
        owners.has(address) ||
        (link.isActive && (link.options.kind.isProxy ? needsPeers : isSubscribedLocally));
      // With a single upstream server, no other link can deliver the messages, so skip the reconnect backoff.
      if (isInvolved && this.#table?.isSingleServer === true) link.retryNow();
      // If the wait gets a time limit below, `end` is replaced by the function that ends that limited wait.
      let end = onConfirmed;
      const onReply = (): void => {
        if (remaining === 0 && link.isReady && this.#isManaged) onLate();
        end();
      };
      if (!isInvolved || !link.awaitConfirmations(onReply)) continue;
      remaining++;
      if (this.#links.size > 1 && !owners.has(address))
        end = startBriefWait(this.#loop.clock, link, waitMs, onConfirmed);
    }
    return remaining > 0;
  }

  /**
   * Resolves once the messages that the servers of these proxies have published have arrived. An address without a link
   * is taken for this proxy's own. A proxy answers PING itself, but confirms a new subscription only after its servers.
   */
  async flush(proxies: readonly string[]): Promise<void> {
    const all = [...this.#links.values()];
    const ofPeers = all.filter(({ options }) => proxies.includes(options.address));
    const own =
      ofPeers.length < proxies.length ? all.filter(({ options }) => !options.kind.isProxy) : [];
    const topic = {
      kind: 'channel',
      name: `${RESERVED_CHANNEL_PREFIX}flush:${randomUUID()}`,
    } as const;
    const waitMs = this.#options.briefWaitMs * LONGER_WAIT_FACTOR;
    const flushLink = (link: SubscriberLink): Promise<void> =>
      new Promise((resolve) => {
        link.setSubscribed(topic, true);
        const end = startBriefWait(this.#loop.clock, link, waitMs, resolve);
        if (!link.awaitConfirmations(end)) end();
        link.setSubscribed(topic, false);
      });
    await Promise.all([...ofPeers, ...own].filter(({ isReady }) => isReady).map(flushLink));
  }

  /** Runs the links' timeouts, closes unused links, and retries the shard channels that have no owner. */
  tick(): void {
    const { nowMs } = this.#loop;
    for (const link of this.#retired.keys()) link.tick();
    for (const [address, link] of Array.from(this.#links)) {
      link.tick();
      if (link.topicCount > 0) link.idleSinceMs = nowMs;
      else if (nowMs - link.idleSinceMs >= this.#options.idleMs) this.#closeLink(address, link);
    }
    for (const [address, { isPeer, untilMs }] of this.#lingering) {
      if (untilMs > nowMs) continue;
      this.#lingering.delete(address);
      const link = this.#links.get(address);
      if (link && !this.#listTargets(isPeer).includes(address)) this.#closeLink(address, link);
    }
    if (!this.#hasUnassigned || nowMs - this.#assignedAtMs < SHARD_RETRY_MS) return;
    this.#hasUnassigned = false;
    this.#assignedAtMs = nowMs;
    for (const topic of this.#registry.all('shard'))
      if (topic.owner === null) this.#assignShardChannel(topic);
  }

  destroy(): void {
    const retired = [...this.#retired.keys()];
    this.#retired.clear();
    for (const link of retired) link.destroy();
    for (const [address, link] of this.#links) this.#closeLink(address, link);
  }

  /** Sends a link's subscriptions after it has connected or reconnected. */
  onReady(link: SubscriberLink): void {
    const { address } = link.options;
    const isPeer = link.options.kind.isProxy;
    for (const kind of ['channel', 'pattern'] as const) {
      for (const topic of this.#registry.all(kind)) {
        if (isPeer ? topic.isSubscribedOnPeers : topic.isSubscribedLocally)
          link.setSubscribed(topic, true);
      }
    }
    for (const topic of this.#registry.all('shard')) {
      if (topic.owner === address) link.setSubscribed(topic, true);
    }
    this.#listener.onReady();
    if (this.#isManaged ? link.isActive : link.hasBeenDown) this.#listener.onGap(link);
  }

  onMessage(link: SubscriberLink, bytes: Buffer, span: MessageSpan): void {
    if (!link.isMuted) this.#listener.onMessage(link, bytes, span);
  }

  onRejected(link: SubscriberLink, { kind, name }: TopicName, error: string | null): void {
    const topic = this.#registry.find(kind, name);
    if (topic === undefined) return;
    if (error !== null) {
      topic.rejection = error;
      this.#listener.onRejected(topic);
    } else if (topic.isSubscribedOnPeers) link.resubscribeAlone(topic);
  }

  /** Schedules a retry if the topic is a shard channel. */
  onEnded(link: SubscriberLink, { kind, name }: TopicName): void {
    const topic = kind === 'shard' ? this.#registry.find(kind, name) : undefined;
    if (topic === undefined || topic.owner !== link.options.address) return;
    // The slot has migrated, and the routing table does not show its new owner yet.
    topic.owner = null;
    link.topicCount--;
    this.#hasUnassigned = true;
    this.#listener.onMoved(topic);
  }

  onDropped(link: SubscriberLink): void {
    const { address } = link.options;
    this.#options.logger.warn({ address }, 'dropped oversized Pub/Sub message');
    this.#listener.onDropped(link);
  }

  onLost(link: SubscriberLink): void {
    const { address } = link.options;
    // A link to another proxy also ends during planned work. The broker warns if that proxy is down.
    const level = link.options.kind.isProxy || !link.isActive ? 'info' : 'warn';
    this.#options.logger[level]({ address }, 'lost Pub/Sub subscriber connection');
    this.#listener.onLost(link);
  }

  /** Lists the other proxies if `isPeer` is set, and otherwise the local servers. */
  #listTargets(isPeer: boolean): readonly NodeAddress[] {
    const table = this.#table;
    if (table === null) return [];
    const listed = isPeer
      ? [...table.peers.map(({ address }) => address), ...table.slotlessPeers]
      : table.localNodes;
    const lingering = [...this.#lingering].flatMap(([address, each]) =>
      each.isPeer === isPeer ? address : [],
    );
    return [...new Set([...listed, ...lingering])];
  }

  #setSubscribedOnAll(topic: Topic<S>, isOn: boolean, isPeer: boolean): void {
    for (const link of this.#links.values()) {
      if (link.options.kind.isProxy === isPeer) this.#setSubscribed(link, topic, isOn);
    }
  }

  #setSubscribed(link: SubscriberLink, topic: Topic<S>, isOn: boolean): void {
    link.topicCount += isOn ? 1 : -1;
    link.setSubscribed(topic, isOn);
  }

  /** Moves the subscription to a shard channel to the current owner of its slot. */
  #assignShardChannel(topic: Topic<S>): void {
    const target = topic.refCount > 0 ? this.#findOwner(topic.name) : null;
    if (target === null && topic.refCount > 0) this.#hasUnassigned = true;
    if (topic.owner === target) {
      // The link may have been closed by a routing table change.
      if (target === null || this.#links.has(target)) return;
    }
    const former = topic.owner === null ? undefined : this.#links.get(topic.owner);
    if (former !== undefined) this.#setSubscribed(former, topic, false);
    topic.owner = target;
    if (target === null) return;
    const isPeer = !(this.#table?.localNodes.includes(target) ?? false);
    this.#setSubscribed(this.#ensureLink(target, isPeer), topic, true);
  }

  #findOwner(name: string): NodeAddress | null {
    const table = this.#table;
    return table && findAddress(table, table.slots[CHANNELS.getLatin1Slot(name)] ?? SLOT_UNCOVERED);
  }

  /** A proxy that has left the table keeps its link, but gets no new one. */
  #ensureLinks(isPeer: boolean): void {
    for (const address of this.#listTargets(isPeer))
      if (this.#options.getEndpoint(address).kind.isProxy === isPeer)
        this.#ensureLink(address, isPeer);
  }

  /** Returns the link to `address`. A new link subscribes to the existing topics in `onReady`. */
  #ensureLink(address: NodeAddress, isPeer: boolean): SubscriberLink {
    const existing = this.#links.get(address);
    if (existing !== undefined) return existing;
    const options = { ...this.#options, ...this.#options.getEndpoint(address), address };
    const isMuted = this.#promoted.has(address);
    const link = new SubscriberLink(this.#loop, options, this, isMuted);
    link.isActive = this.#active.has(address) && !isMuted;
    link.topicCount = isPeer ? this.#peerCount : this.#ownCount;
    link.idleSinceMs = this.#loop.nowMs;
    this.#links.set(address, link);
    return link;
  }

  #closeLink(address: NodeAddress, link: SubscriberLink): void {
    this.#links.delete(address);
    link.destroy();
  }
}

/** Decodes a value of `slots`, which is the index of a local server, or encodes that of a peer as a negative number. */
function findAddress(table: RoutingTable, value: number): NodeAddress | null {
  if (value === SLOT_UNCOVERED) return null;
  return (value >= 0 ? table.localNodes[value] : table.peers[toPeerIndex(value)]?.address) ?? null;
}
