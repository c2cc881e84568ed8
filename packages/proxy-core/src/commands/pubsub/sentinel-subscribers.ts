import { RespWriter } from '@undermoon/resp';
import { matchesClientGlob } from '../../protocol/glob.ts';
import type { Client } from '../../request/context.ts';
import { fetchSentinelView, isSentinelPort } from '../../request/fetch-sentinel-view.ts';
import { ALL_EVENTS, resolveMasters, type SentinelView } from '../../request/sentinel-view.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import {
  advanceWatch,
  isLettuce,
  isSentinelTopic,
  type MasterWatch,
  NEW_WATCH,
  type SentinelEvent,
} from './sentinel-events.ts';

interface Subscriber {
  readonly channel: Set<string>;
  readonly pattern: Set<string>;
  readonly watches: Map<string, MasterWatch>;
  /** The last view that was applied, as JSON. */
  seen: string;
}

/** Checks whether the proxy itself serves a subscription, so that no Redis server and no publisher is involved. */
export function isSentinelSubscription(client: Client, kind: TopicKind, name: string): boolean {
  return isSentinelPort(client) && isSentinelTopic(client.session, kind, name);
}

/** Sends Sentinel events to the subscribers of one event loop. It does nothing while there are none. */
export class SentinelSubscribers {
  readonly #subscribers = new Map<Client, Subscriber>();
  #isFetching = false;
  #latest = '';
  #hasNew = false;

  /** Takes every confirmed subscription, and keeps those that get events. */
  add(client: Client, kind: TopicKind, name: string): void {
    const mayListen = name === ALL_EVENTS && kind === 'pattern' && isLettuce(client.session);
    if (kind === 'shard' || !isSentinelPort(client)) return;
    if (!mayListen && !isSentinelTopic(client.session, kind, name)) return;
    const subscriber = this.#subscribers.get(client) ?? {
      channel: new Set(),
      pattern: new Set(),
      watches: new Map(),
      seen: '',
    };
    subscriber[kind].add(name);
    this.#subscribers.set(client, subscriber);
    this.#hasNew = true;
  }

  delete(client: Client, kind: TopicKind, name: string): void {
    const subscriber = this.#subscribers.get(client);
    if (subscriber === undefined || kind === 'shard') return;
    subscriber[kind].delete(name);
    if (subscriber.channel.size + subscriber.pattern.size === 0) this.#subscribers.delete(client);
  }

  pollIfNew(): void {
    if (this.#hasNew) this.poll();
  }

  /** Fetches the view, and announces what has changed. */
  poll(): void {
    if (this.#subscribers.size === 0 || this.#isFetching) return;
    const [first] = this.#subscribers.keys();
    if (first === undefined) return;
    this.#isFetching = true;
    fetchSentinelView(first.context, [], (view) => {
      this.#isFetching = false;
      const json = JSON.stringify(view);
      if (json === this.#latest && !this.#hasNew) return;
      this.#latest = json;
      this.#hasNew = false;
      for (const [client, subscriber] of this.#subscribers) {
        if (subscriber.seen !== json) announce(client, subscriber, view);
        subscriber.seen = json;
      }
    });
  }
}

function announce(client: Client, subscriber: Subscriber, view: SentinelView): void {
  const { watches } = subscriber;
  // The proxy has left the cluster. Clients look for another Sentinel only when their connection closes.
  if (watches.size > 0 && !watches.has(view.cluster ?? '')) return client.endAfterReplies();
  const patterns = [...subscriber.pattern].filter(
    (pattern) =>
      view.requested.includes(ALL_EVENTS) || isSentinelTopic(client.session, 'pattern', pattern),
  );
  const writer = new RespWriter(client.session.protocol);
  for (const [name, address] of resolveMasters(view, client.peer)) {
    // ioredis reconnects on an event for any name, so the names that no client uses have none.
    if (name !== view.cluster && !view.requested.includes(name)) continue;
    const { watch, events } = advanceWatch(watches.get(name) ?? NEW_WATCH, view, name, address);
    watches.set(name, watch);
    for (const event of events) writeEvent(writer, event, subscriber.channel, patterns);
  }
  const frames = writer.take();
  if (frames.length > 0) client.push(frames);
}

function writeEvent(
  writer: RespWriter,
  [channel, message]: SentinelEvent,
  channels: ReadonlySet<string>,
  patterns: readonly string[],
): void {
  if (channels.has(channel)) writer.push(3).bulk('message').bulk(channel).bulk(message);
  for (const pattern of patterns) {
    if (matchesClientGlob(Buffer.from(pattern), Buffer.from(channel)))
      writer.push(4).bulk('pmessage').bulk(pattern).bulk(channel).bulk(message);
  }
}
