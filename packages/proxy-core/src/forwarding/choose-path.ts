// Chooses how a command or transaction runs whose keys are in several slots.
//
// Invariant: in a replicated cluster, a write across shards commits or is refused. It never runs in parts.

/**
 * What the client's port accepts: keys of one slot, also the commands that divide (`split_commands`), everything but
 * scripts (active redirection), or everything. Another proxy counts as a client of the first kind.
 */
export type PortRules = 'cluster' | 'splitting' | 'forwarding' | 'standalone';

/** The cluster's durability, or `unlocked` where no key can be locked: in upstream mode, and on the reader port. */
export type Mode = 'replicated' | 'async' | 'unlocked';

/** Where the keys are: on one shard of this proxy, on one shard of another, or on several shards. */
export type Spread = 'local' | 'peer' | 'shards';

export type CommandKind =
  /** Each shard can run its share: MGET, MSET, DEL. */
  | 'divisible'
  /** Reads several keys, and writes at most one: SINTER, ZUNIONSTORE, COPY, SORT. */
  | 'combining'
  /** Any other command that does not block: RENAME, LMOVE, MSETNX. */
  | 'indivisible'
  | 'script'
  /** Takes from the keys that have data: LMPOP, XREAD. */
  | 'pop'
  /** BLPOP, or XREAD with BLOCK. */
  | 'blocking-pop'
  /** BLMOVE and BRPOPLPUSH. */
  | 'blocking-move'
  /** A transaction whose commands each divide, or have their keys on one shard. */
  | 'transaction'
  /** The same, after WATCH. */
  | 'watched-transaction'
  /** A transaction that needs keys of several shards at once, in a command or in its WATCH. */
  | 'indivisible-transaction';

export type Path =
  /** Its shard runs it as it is. */
  | 'direct'
  /** It becomes an operation of the commit protocol. See `commands/atomic/`. */
  | 'commit'
  /** Each shard runs its part at its own instant. */
  | 'parts'
  /** One server runs it on copies of the other keys, which are no snapshot. */
  | 'copies'
  /** The proxy waits for data, and then takes it under locks where the mode has them. */
  | 'polling'
  /** It gets CROSSSLOT. */
  | 'refused';

/** @param splitsTransactions Whether the settings allow a transaction on several shards. */
export function choosePath(
  port: PortRules,
  mode: Mode,
  kind: CommandKind,
  spread: Spread,
  splitsTransactions: boolean,
): Path {
  if (port === 'cluster' || (port === 'splitting' && kind !== 'divisible')) return 'refused';
  const hasLocks = mode !== 'unlocked';
  switch (kind) {
    case 'divisible':
      if (spread === 'local') return 'direct';
      if (mode === 'replicated') return 'commit';
      // Only the protocol lets another proxy run several slots at once. Active redirection also serves next to proxies
      // of undermoon 0.6, which lack it.
      return hasLocks && spread === 'peer' && port !== 'forwarding' ? 'commit' : 'parts';
    case 'combining':
      return hasLocks ? 'commit' : 'copies';
    case 'indivisible':
      return hasLocks ? 'commit' : 'refused';
    case 'script':
      return hasLocks && port === 'standalone' ? 'commit' : 'refused';
    case 'pop':
      // Checking one key after the other copies nothing.
      return hasLocks && spread !== 'shards' ? 'commit' : 'polling';
    case 'blocking-pop':
      return 'polling';
    case 'blocking-move':
      return hasLocks ? 'polling' : 'refused';
    case 'transaction':
      if (!splitsTransactions) return spread === 'shards' ? 'refused' : 'direct';
      if (spread === 'local') return 'direct';
      return mode === 'replicated' ? 'commit' : 'parts';
    case 'watched-transaction':
    case 'indivisible-transaction':
      if (spread !== 'shards') return 'direct';
      if (!splitsTransactions) return 'refused';
      if (hasLocks) return 'commit';
      return kind === 'watched-transaction' ? 'parts' : 'refused';
  }
}
