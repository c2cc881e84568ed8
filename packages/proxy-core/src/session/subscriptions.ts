/** A channel, a pattern of channels, or a shard channel, which belongs to a slot. */
export type TopicKind = 'channel' | 'pattern' | 'shard';

/** What one client subscribed to. A name has one character per byte. */
export class Subscriptions {
  readonly channel: Set<string> = new Set<string>();
  readonly pattern: Set<string> = new Set<string>();
  readonly shard: Set<string> = new Set<string>();

  get count(): number {
    return this.channel.size + this.pattern.size + this.shard.size;
  }

  /**
   * The number in a confirmation. As in Redis, channels and patterns are counted together, and shard channels on
   * their own.
   */
  shownCount(kind: TopicKind): number {
    return kind === 'shard' ? this.shard.size : this.channel.size + this.pattern.size;
  }
}
