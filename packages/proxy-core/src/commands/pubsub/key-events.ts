// Keyspace notifications for databases and tenants. Servers publish them with their own database number and
// the stored key, so a client's channel or pattern may not match there. Its subscription therefore has a source: a
// second topic that receives at least the events it needs. Each event is translated, and only then matched.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { toServerDatabase } from '@undermoon/slots/internal';
import { matchesClientGlob } from '../../protocol/glob.ts';
import { toClientChannel, toClientKey } from '../../protocol/tenant.ts';
import type { Client } from '../../request/context.ts';
import type { Topic, TopicRegistry } from '../../session/topic-registry.ts';
import { asPush } from './pubsub-frames.ts';
import type { KeyEvent } from './pubsub-scope.ts';
import type { SubscriberLinks } from './subscriber-links.ts';

interface Subscription {
  readonly client: Client;
  /** The channel or pattern that the client has subscribed to. */
  readonly topic: Topic<Client>;
  /** The channel or pattern on which the servers publish the events for `topic`. */
  readonly source: Topic<Client>;
  /** The tenant's key prefix and the subscribed name. Subscriptions with the same view share their encoded messages. */
  readonly view: string;
}

const EVENT_NAME = /^__key(space|event)@(\d+|\*)__:(.*)$/s;
/** The number of characters at the end of a pattern that can narrow its source. */
const SUFFIX_LENGTH_MAX = 32;

/** Checks whether a client receives notifications through `KeyEvents`, instead of as the servers publish them. */
export function translatesEvents({ context, session }: Client): boolean {
  // Cluster clients have neither tenants nor other databases, and another proxy translates for its own clients.
  if (!context.isStandalone || session.isPeerLink) return false;
  const { databases, upstream } = context.options;
  return session.tenant !== null || (databases > 1 && upstream === null);
}

/** The subscriptions of one event loop that receive translated notifications. */
export class KeyEvents {
  readonly #registry: TopicRegistry<Client>;
  readonly #links: SubscriberLinks<Client>;
  /** The subscriptions by their `source`, for delivery. */
  readonly #bySource = new WeakMap<Topic<Client>, Set<Subscription>>();
  /** The same subscriptions by their `topic` and client, for removal. */
  readonly #byTopic = new WeakMap<Topic<Client>, Map<Client, Subscription>>();

  constructor(registry: TopicRegistry<Client>, links: SubscriberLinks<Client>) {
    this.#registry = registry;
    this.#links = links;
  }

  /** Subscribes to the source of a client's new subscription, if it needs one. */
  add(client: Client, topic: Topic<Client>): void {
    const name = translatesEvents(client) ? findSource(client, topic) : null;
    if (name === null) return;
    // `true` makes the subscription cluster-wide, since the keys can be on any server.
    const source = this.#registry.retain(topic.kind, name, true);
    const { tenant } = client.session;
    const view = `${tenant?.keyPrefix ?? ''} ${toClientChannel(tenant, topic.name)}`;
    const subscription = { client, topic, source, view };
    const ofSource = this.#bySource.get(source) ?? new Set<Subscription>();
    const ofTopic = this.#byTopic.get(topic) ?? new Map<Client, Subscription>();
    this.#bySource.set(source, ofSource.add(subscription));
    this.#byTopic.set(topic, ofTopic.set(client, subscription));
    this.#links.reconcile(source);
  }

  /** Reverses `add`. */
  remove(client: Client, topic: Topic<Client>): void {
    const subscription = this.#byTopic.get(topic)?.get(client);
    if (subscription === undefined) return;
    const { source } = subscription;
    this.#byTopic.get(topic)?.delete(client);
    this.#bySource.get(source)?.delete(subscription);
    this.#registry.release(source, true);
    this.#links.reconcile(source);
  }

  /** Sends an event that has arrived on `source` to the confirmed subscriptions that it matches. */
  deliver(source: Topic<Client>, event: KeyEvent): void {
    const subscriptions = this.#bySource.get(source);
    if (subscriptions === undefined) return;
    const frames = new Map<string, Buffer | null>();
    for (const { client, topic, view } of subscriptions) {
      if (!topic.members.has(client)) continue;
      if (!frames.has(view)) frames.set(view, encodeEvent(client, topic, event));
      const frame = frames.get(view) ?? null;
      if (frame !== null) client.push(client.session.protocol === 2 ? frame : asPush(frame));
    }
  }
}

/** Returns the channel or pattern to subscribe to on the servers, or `null` if the topic can match no notification. */
function findSource({ context, session }: Client, topic: Topic<Client>): string | null {
  if (topic.kind === 'shard') return null;
  const name = toClientChannel(session.tenant, topic.name);
  const [, type, number, rest = ''] = EVENT_NAME.exec(name) ?? [];
  if (type !== undefined) {
    // Only the cluster's own servers number their databases differently from clients.
    const isUnchanged = number === '*' || context.options.upstream !== null;
    const serverDatabase = isUnchanged ? number : toServerDatabase(Number(number));
    // A keyspace channel ends in the stored key, which has the tenant's prefix. A keyevent channel has no key.
    return `__key${type}@${serverDatabase}__:${type === 'space' ? session.keyPrefix : ''}${rest}`;
  }
  if (topic.kind === 'channel') return null;
  // Any other pattern can match notifications only if the text before its first wildcard is compatible with "__key".
  const [head = ''] = name.split(/[*?[\\]/, 1);
  if (!head.startsWith('__key') && !'__key'.startsWith(head)) return null;
  // Translation changes nothing after the last colon of a channel.
  const suffix = name.includes('[') ? '' : /\w*$/.exec(name.slice(-SUFFIX_LENGTH_MAX))?.[0];
  return `__key*@*__:*${suffix ?? ''}`;
}

/** Returns the RESP2 frame that Redis would send for a subscription, or `null` if it would send none. */
function encodeEvent(client: Client, topic: Topic<Client>, event: KeyEvent): Buffer | null {
  const { tenant } = client.session;
  const { options } = client.context;
  const key = toClientKey(tenant, event.key);
  // The key is internal or another tenant's, or clients cannot select its database.
  if (key === null || event.database >= options.databases) return null;
  const { database } = event;
  const [channel, payload] = event.channel.startsWith('__keyspace')
    ? [`__keyspace@${database}__:${key}`, event.payload]
    : [event.channel.replace(/@\d+/, `@${database}`), key];
  const name = toClientChannel(tenant, topic.name);
  const isPattern = topic.kind === 'pattern';
  const isMatch = isPattern ? matchesClientGlob(toBytes(name), toBytes(channel)) : name === channel;
  const head = isPattern ? ['pmessage', name] : ['message'];
  return isMatch ? encodeCommand([...head, channel, payload].map(toBytes)) : null;
}

function toBytes(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}
