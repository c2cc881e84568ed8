import type { NodeAddress } from '@undermoon/cluster-meta';
import { matchesGlob } from '../protocol/glob.ts';
import type { TopicKind } from './subscriptions.ts';

/** One channel or pattern with its subscribers. */
export interface Topic<S> {
  readonly kind: TopicKind;
  /** It has one character per byte. */
  readonly name: string;
  /** Clients whose subscription is confirmed. Only they get messages. */
  readonly members: Set<S>;
  /** The same for other proxies. */
  readonly links: Set<S>;
  /** How many subscriptions there are, confirmed or not. */
  interest: number;
  /** How many of them are for all servers of the cluster. */
  wideInterest: number;
  /**
   * Whether the proxy has subscribed to it at its own servers, and at other proxies. Shard channels have an `owner`
   * instead.
   */
  isAtOwn: boolean;
  isAtPeers: boolean;
  /** For a shard channel: the server or proxy at which this proxy has subscribed to it; null: none. */
  owner: NodeAddress | null;
}

/** The subscriptions of all clients of one event loop. */
export class TopicRegistry<S> {
  readonly #topics: { readonly [K in TopicKind]: Map<string, Topic<S>> } = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  /** How many channels and patterns have clients. */
  readonly #shown = { channel: 0, pattern: 0, shard: 0 };

  find(kind: TopicKind, name: string): Topic<S> | undefined {
    return this.#topics[kind].get(name);
  }

  all(kind: TopicKind): Iterable<Topic<S>> {
    return this.#topics[kind].values();
  }

  /** Counts a new subscription, which is not confirmed yet. */
  enter(kind: TopicKind, name: string, isWide: boolean): Topic<S> {
    let topic = this.#topics[kind].get(name);
    if (topic === undefined) {
      topic = {
        kind,
        name,
        members: new Set(),
        links: new Set(),
        interest: 0,
        wideInterest: 0,
        isAtOwn: false,
        isAtPeers: false,
        owner: null,
      };
      this.#topics[kind].set(name, topic);
    }
    topic.interest++;
    if (isWide) topic.wideInterest++;
    return topic;
  }

  /** Counts a subscription less. A channel or pattern without any is forgotten. */
  leave(topic: Topic<S>, isWide: boolean): void {
    topic.interest--;
    if (isWide) topic.wideInterest--;
    if (topic.interest === 0) this.#topics[topic.kind].delete(topic.name);
  }

  /** The subscription is confirmed. */
  join(topic: Topic<S>, subscriber: S, isLink: boolean): void {
    if (isLink) topic.links.add(subscriber);
    else {
      if (topic.members.size === 0) this.#shown[topic.kind]++;
      topic.members.add(subscriber);
    }
  }

  /** The confirmed subscription has ended. */
  part(topic: Topic<S>, subscriber: S): void {
    topic.links.delete(subscriber);
    if (topic.members.delete(subscriber) && topic.members.size === 0) this.#shown[topic.kind]--;
  }

  /** How many channels or patterns of a kind have clients. */
  shownCount(kind: TopicKind): number {
    return this.#shown[kind];
  }

  /**
   * The names of a kind that have clients. `pattern`: only names that match it; null: all. `isCounted`: which clients
   * count; left out: all.
   */
  shownNames(
    kind: TopicKind,
    pattern: string | null,
    isCounted?: (client: S) => boolean,
  ): string[] {
    const names: string[] = [];
    for (const { name, members } of this.#topics[kind].values()) {
      const isShown = countOf(members, isCounted) > 0;
      if (isShown && (pattern === null || matchesGlob(pattern, name))) names.push(name);
    }
    return names;
  }

  memberCount(kind: TopicKind, name: string, isCounted?: (client: S) => boolean): number {
    const members = this.#topics[kind].get(name)?.members;
    return members === undefined ? 0 : countOf(members, isCounted);
  }

  /** How often clients get a message on a channel: once for the channel, and once for each pattern that matches. */
  receiverCount(channel: string): number {
    let count = this.memberCount('channel', channel);
    if (this.#shown.pattern === 0) return count;
    for (const { name, members } of this.#topics.pattern.values()) {
      if (members.size > 0 && matchesGlob(name, channel)) count += members.size;
    }
    return count;
  }

  /** Whether another proxy gets the messages on a channel from this event loop. */
  isRelayed(kind: 'channel' | 'shard', channel: string): boolean {
    if ((this.find(kind, channel)?.links.size ?? 0) > 0) return true;
    if (kind === 'shard') return false;
    for (const { name, links } of this.#topics.pattern.values()) {
      if (links.size > 0 && matchesGlob(name, channel)) return true;
    }
    return false;
  }
}

function countOf<S>(members: ReadonlySet<S>, isCounted?: (client: S) => boolean): number {
  return isCounted === undefined ? members.size : [...members].filter(isCounted).length;
}
