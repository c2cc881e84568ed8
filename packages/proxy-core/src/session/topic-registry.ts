// A topic is a Pub/Sub channel, pattern or shard channel. Its members are the clients that subscribe to it, and its
// links are the other proxies that do. A wide subscription covers all servers of the cluster, not only the local ones.

import { Buffer } from 'node:buffer';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { matchesClientGlob } from '../protocol/glob.ts';
import type { TopicKind } from './subscriptions.ts';

const NO_GLOB = new Uint8Array(0);
const toBytes = (name: string): Buffer => Buffer.from(name, 'latin1');

/** One channel or pattern with its subscribers. */
export interface Topic<S> {
  readonly kind: TopicKind;
  /** A latin1 string, one character per byte. */
  readonly name: string;
  /** The bytes of a pattern, in memory of their own instead of the buffer pool. Empty for a channel. */
  readonly glob: Uint8Array;
  /** Clients with a confirmed subscription. Only they receive messages. */
  readonly members: Set<S>;
  /** Other proxies with a confirmed subscription. */
  readonly links: Set<S>;
  /** Number of subscriptions, including unconfirmed ones. */
  refCount: number;
  /** Number of those subscriptions that cover all servers of the cluster. */
  clusterWideRefCount: number;
  /**
   * Set while the proxy is subscribed to the topic on its local servers and on other proxies, respectively. Shard
   * channels use `owner` instead.
   */
  isSubscribedLocally: boolean;
  isSubscribedOnPeers: boolean;
  /** For a shard channel, the server or proxy on which this proxy is subscribed, or `null` if there is none. */
  owner: NodeAddress | null;
  /** The error with which a server or another proxy has rejected the topic, or `null`. It then has no subscribers. */
  rejection: string | null;
}

/** The subscriptions of all clients of one event loop. */
export class TopicRegistry<S> {
  readonly #topics: { readonly [K in TopicKind]: Map<string, Topic<S>> } = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  /** Number of topics of each kind that have at least one client. */
  readonly #activeCounts = { channel: 0, pattern: 0, shard: 0 };

  /** The number of patterns, including those that only other proxies subscribe to. */
  get patternCount(): number {
    return this.#topics.pattern.size;
  }

  find(kind: TopicKind, name: string): Topic<S> | undefined {
    return this.#topics[kind].get(name);
  }

  all(kind: TopicKind): Iterable<Topic<S>> {
    return this.#topics[kind].values();
  }

  /** Registers an unconfirmed subscription, creating the topic if necessary. */
  retain(kind: TopicKind, name: string, isWide: boolean): Topic<S> {
    const topic = getOrCreate(this.#topics[kind], name, (): Topic<S> => ({
      kind,
      name,
      glob: kind === 'pattern' ? new Uint8Array(toBytes(name)) : NO_GLOB,
      members: new Set(),
      links: new Set(),
      refCount: 0,
      clusterWideRefCount: 0,
      isSubscribedLocally: false,
      isSubscribedOnPeers: false,
      owner: null,
      rejection: null,
    }));
    topic.refCount++;
    if (isWide) topic.clusterWideRefCount++;
    return topic;
  }

  /** Unregisters a subscription, and removes the topic if it was the last one. */
  release(topic: Topic<S>, isWide: boolean): void {
    topic.refCount--;
    if (isWide) topic.clusterWideRefCount--;
    if (topic.refCount === 0) this.#topics[topic.kind].delete(topic.name);
  }

  /** Adds a subscriber whose subscription has been confirmed. */
  addSubscriber(topic: Topic<S>, subscriber: S, isLink: boolean): void {
    if (isLink) topic.links.add(subscriber);
    else {
      if (topic.members.size === 0) this.#activeCounts[topic.kind]++;
      topic.members.add(subscriber);
    }
  }

  /** Removes a confirmed subscriber. */
  removeSubscriber(topic: Topic<S>, subscriber: S): void {
    topic.links.delete(subscriber);
    if (topic.members.delete(subscriber) && topic.members.size === 0)
      this.#activeCounts[topic.kind]--;
  }

  /** Returns the number of topics of this kind that have at least one client. */
  countActive(kind: TopicKind): number {
    return this.#activeCounts[kind];
  }

  /**
   * Returns the names of the topics of this kind that have at least one client.
   * @param pattern A glob that names must match, or `null` for all names.
   * @param isCounted Selects the clients that count. Defaults to all.
   */
  listActiveNames(
    kind: TopicKind,
    pattern: string | null,
    isCounted?: (client: S) => boolean,
  ): string[] {
    const names: string[] = [];
    const glob = pattern === null ? null : toBytes(pattern);
    for (const { name, members } of this.#topics[kind].values()) {
      const isActive = countMembers(members, isCounted) > 0;
      if (isActive && (glob === null || matchesClientGlob(glob, toBytes(name)))) names.push(name);
    }
    return names;
  }

  memberCount(kind: TopicKind, name: string, isCounted?: (client: S) => boolean): number {
    const members = this.#topics[kind].get(name)?.members;
    return members === undefined ? 0 : countMembers(members, isCounted);
  }

  /** Returns the channel and the patterns through which a message is delivered. */
  listMatching(channel: Buffer, isSharded: boolean): readonly Topic<S>[] {
    const exact = this.find(isSharded ? 'shard' : 'channel', channel.toString('latin1'));
    const topics = exact === undefined ? [] : [exact];
    if (isSharded) return topics;
    for (const topic of this.all('pattern'))
      if (matchesClientGlob(topic.glob, channel)) topics.push(topic);
    return topics;
  }
}

function countMembers<S>(members: ReadonlySet<S>, isCounted?: (client: S) => boolean): number {
  return isCounted === undefined ? members.size : [...members].filter(isCounted).length;
}
