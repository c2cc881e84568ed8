// Checks that each key has a single owner and that the owner has all acknowledged writes.

import type { AcceptedWrite } from '../model/proxy.ts';
import type { RedisServer } from '../model/redis-server.ts';
import type { Ledger } from './ledger.ts';
import type { Rule } from './rule.ts';

export interface OwnerWorld {
  readonly ledger: Ledger;
  readonly servers: () => Iterable<RedisServer>;
  readonly now: () => number;
  /** The highest epoch that the broker or any proxy knows. */
  readonly newestEpoch: () => number;
  readonly trace: (text: () => string) => void;
  readonly fail: (rule: Rule, message: string) => void;
}

/** The owner of a key according to the newest metadata that any proxy has acted on. */
interface Claim {
  readonly server: RedisServer;
  readonly epoch: number;
  readonly since: number;
  /** The server's `dataGeneration` when it was last compared with the ledger. */
  dataGeneration: number;
}

/** How long the previous owner may keep accepting writes after the new owner's first write. */
const LEASE_MS = 2000;
/** Maximum replication lag of a promoted replica (`redis_copy_gap`). */
const REPLICA_LAG_MAX_MS = 10_000;
/** Clients write each key about this often, which limits the precision of the measured lag. */
const SLACK_MS = 3000;

/** Checks every write before it is applied. */
export class OwnerWatch {
  readonly #world: OwnerWorld;
  readonly #claims: (Claim | undefined)[] = [];
  /** Highest value of each key that a full resync has overwritten. */
  readonly #replaced: number[] = [];
  /** Number of acknowledged writes that were lost. */
  lostCount = 0;

  constructor(world: OwnerWorld) {
    this.#world = world;
  }

  check({ key, server, epoch, proxy }: AcceptedWrite): void {
    // Ignore a claim whose epoch is no longer known anywhere, as when the broker is restored while all proxies are
    // down.
    const existing = this.#claims[key];
    const claim =
      existing !== undefined && existing.epoch > this.#world.newestEpoch() ? undefined : existing;
    const now = this.#world.now();
    if (claim?.server === server) {
      if (claim.dataGeneration === server.dataGeneration) return;
      claim.dataGeneration = server.dataGeneration;
      return this.compare(key, server);
    }
    if (claim === undefined || epoch > claim.epoch) {
      this.#claims[key] = { server, epoch, since: now, dataGeneration: server.dataGeneration };
      if (claim !== undefined) {
        this.#world.trace(() => `key ${key} is now written on ${server.address}, epoch ${epoch}`);
      }
      return this.compare(key, server);
    }
    const overMs = now - claim.since;
    if (overMs <= LEASE_MS) return;
    const since = `${Math.round(overMs)} ms after the first write on ${claim.server.address}`;
    this.#world.fail(
      'one-owner',
      `${proxy.address} accepts writes for key ${key} in epoch ${epoch}, ${since} in epoch ${claim.epoch}`,
    );
  }

  /** Records the values that a full resync is about to overwrite. */
  noteReplaced(values: readonly number[]): void {
    for (const [key, value] of values.entries()) {
      this.#replaced[key] = Math.max(this.#replaced[key] ?? 0, value);
    }
  }

  /** Checks a server's value of a key against the acknowledged writes. */
  compare(key: number, server: RedisServer): void {
    const { ledger } = this.#world;
    const present = server.values[key] ?? 0;
    const missing = ledger.missing(key, present);
    if (missing === null) return;
    this.lostCount += missing.count;
    ledger.forget(key, present);
    const { count, value, lagMs } = missing;
    const holder = this.#findHolder(key, value);
    const text = `${server.address} serves key ${key} without ${count} acknowledged writes spanning ${Math.round(lagMs)} ms`;
    this.#world.trace(() => `${text}; ${holder ?? 'no server'} has them`);
    if (holder === null || lagMs <= REPLICA_LAG_MAX_MS + LEASE_MS + SLACK_MS) return;
    this.#world.fail('fuller-copy', `${text}, which ${holder} has`);
  }

  /**
   * Describes where a value still exists or was overwritten by a resync. Returns `null` if the loss was
   * unavoidable.
   */
  #findHolder(key: number, value: number): string | null {
    for (const server of this.#world.servers()) {
      if (server.valueLeft(key) >= value) return server.address;
    }
    return (this.#replaced[key] ?? 0) >= value ? 'a server overwritten by a full resync' : null;
  }
}
