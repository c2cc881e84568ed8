/** A channel, a channel pattern, or a shard channel (which hashes to a slot). */
export type TopicKind = 'channel' | 'pattern' | 'shard';

/** The memory of a subscription beyond its name, if no other client shares its topic. */
const SUBSCRIPTION_OVERHEAD_BYTES = 512;

/** The subscriptions of one client. Names are latin1 strings, one character per byte. */
export class Subscriptions {
  readonly channel: Set<string> = new Set<string>();
  readonly pattern: Set<string> = new Set<string>();
  readonly shard: Set<string> = new Set<string>();
  /** The memory that they take. */
  byteLength = 0;

  add(kind: TopicKind, name: string): void {
    if (!this[kind].has(name)) this.byteLength += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    this[kind].add(name);
  }

  delete(kind: TopicKind, name: string): void {
    if (this[kind].delete(name)) this.byteLength -= name.length + SUBSCRIPTION_OVERHEAD_BYTES;
  }

  get count(): number {
    return this.channel.size + this.pattern.size + this.shard.size;
  }

  /**
   * Returns the count for a subscribe or unsubscribe reply. As in Redis, channels and patterns are counted
   * together, and shard channels separately.
   */
  shownCount(kind: TopicKind): number {
    return kind === 'shard' ? this.shard.size : this.channel.size + this.pattern.size;
  }
}
