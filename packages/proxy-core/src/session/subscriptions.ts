/** A channel, a channel pattern, or a shard channel (which hashes to a slot). */
export type TopicKind = 'channel' | 'pattern' | 'shard';

/** The subscriptions of one client. Names are latin1 strings, one character per byte. */
export class Subscriptions {
  readonly channel: Set<string> = new Set<string>();
  readonly pattern: Set<string> = new Set<string>();
  readonly shard: Set<string> = new Set<string>();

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
