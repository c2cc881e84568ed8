// Records acknowledged writes and judges their loss.

import { containsWrite, KEYS, type Value, type Write } from '../model/dataset.ts';

interface Acknowledged {
  readonly write: Write;
  readonly at: number;
  /** The master that acknowledged it. */
  server: string;
  /** How long before it the first lost write may lie if it is lost too, or `null` if it must not be lost. */
  lossMsMax: number | null;
  /** True once a crash has destroyed its last copy. */
  isDestroyed: boolean;
}

interface Copy {
  readonly address: string;
  readonly data: { readonly values: readonly Value[] };
}

export interface LedgerOptions {
  /** A cache may lose a key, but must not serve an outdated value. */
  readonly isCache: boolean;
  /** Lists the values of a key on the servers that the broker assigns it to. */
  readonly listCopies: (key: number) => readonly Value[];
  readonly onViolation: (message: string) => void;
}

export class Ledger {
  acknowledged = 0;
  /** Writes that were lost with their last copy. */
  destroyed = 0;
  /** All other lost writes. */
  lost = 0;
  /** The longest period between the first such write and the last one that its master acknowledged. */
  longestLossMs = 0;
  /** The longest time between two acknowledged writes. */
  longestPauseMs = 0;
  /** When the last write to each key was acknowledged. */
  readonly acknowledgedAt: number[] = KEYS.map(() => -Infinity);
  /** The values that each crashed server had, in the order of the crashes. */
  readonly crashes: { readonly address: string; readonly values: readonly Value[] }[] = [];
  readonly #options: LedgerOptions;
  #lastAt: number | null = null;
  /** For each key, the writes that must not be lost. Each one's value contains those before it. */
  readonly #writes: Acknowledged[][] = KEYS.map(() => []);

  constructor(options: LedgerOptions) {
    this.#options = options;
  }

  acknowledge(write: Write, server: string, at: number, lossMsMax: number | null): void {
    this.acknowledged++;
    this.longestPauseMs = Math.max(this.longestPauseMs, at - (this.#lastAt ?? at));
    this.#lastAt = at;
    // A demoted master may reply after its successor has acknowledged a later write, which then vouches for this one.
    if (containsWrite(this.#writes[write.key]?.at(-1)?.write ?? null, write)) return;
    this.verify(write.key, write, server);
    this.acknowledgedAt[write.key] = at;
    this.#writes[write.key]?.push({ write, at, server, lossMsMax, isDestroyed: false });
  }

  /** Call it after a server has crashed, with the values that it had. */
  recordCrash(address: string, values: readonly Value[]): void {
    this.crashes.push({ address, values: [...values] });
    this.markDestroyed(values);
  }

  /** Marks the writes among these values of a crashed server that have no copy left. */
  markDestroyed(values: readonly Value[]): void {
    for (const key of KEYS) {
      for (const entry of this.#listMissing(key, this.#options.listCopies(key)))
        entry.isDestroyed ||= containsWrite(values[key], entry.write);
    }
  }

  /** Call it when an operator accepts the loss of these keys. */
  giveUp(keys: readonly number[]): void {
    for (const entry of keys.flatMap((key) => this.#writes[key] ?? [])) entry.isDestroyed = true;
  }

  /** Call it when a server starts to import keys. Writes from when it last owned them then count as imported too. */
  recordImport(server: string, keys: readonly number[]): void {
    for (const entry of keys.flatMap((key) => this.#writes[key] ?? []))
      if (entry.server === server) entry.server = `${server}, as an earlier owner,`;
  }

  /** Allows the loss of `async` for the writes that a replica has and its master lacks. */
  treatAsAsync(master: readonly Value[], replica: readonly Value[], lossMsMax: number): void {
    for (const key of KEYS) {
      for (const entry of this.#listMissing(key, [master[key] ?? null]))
        if (containsWrite(replica[key], entry.write)) entry.lossMsMax ??= lossMsMax;
    }
  }

  /** Checks the value with which a master serves a key. Each lost write is judged once. */
  verify(key: number, value: Value, server: string): void {
    const missing = this.#listMissing(key, [value]);
    if (missing.length === 0) return;
    if (this.#options.isCache && value !== null)
      return this.#options.onViolation(`${server} serves an outdated value of key ${key}`);
    this.#writes[key]?.splice(-missing.length);
    const lost = missing.filter(({ isDestroyed }) => !isDestroyed);
    this.lost += lost.length;
    this.destroyed += missing.length - lost.length;
    const [first] = lost;
    if (first === undefined) return;
    const lossMs = (lost.at(-1)?.at ?? 0) - first.at;
    this.longestLossMs = Math.max(this.longestLossMs, lossMs);
    if (this.#options.isCache) return;
    if (lost.every(({ at, lossMsMax }) => lossMsMax !== null && at - first.at <= lossMsMax)) return;
    this.#options.onViolation(
      `${server} serves key ${key} without ${lost.length} writes that ${first.server} acknowledged over ${Math.round(lossMs)} ms`,
    );
  }

  /** Counts the acknowledged writes that a server lacks although they were not destroyed. */
  countMissing({ data }: Copy, keys: readonly number[]): number {
    const missing = keys.flatMap((key) => this.#listMissing(key, [data.values[key] ?? null]));
    return missing.filter(({ isDestroyed }) => !isDestroyed).length;
  }

  /** Checks that a replica has every write to these keys that must not be lost. */
  verifyPromotable({ address, data }: Copy, keys: readonly number[]): void {
    for (const key of keys) {
      const missing = this.#listMissing(key, [data.values[key] ?? null]).find(
        ({ lossMsMax, isDestroyed }) => lossMsMax === null && !isDestroyed,
      );
      if (missing === undefined) continue;
      this.#options.onViolation(
        `${address} could be promoted without a write to key ${key} that ${missing.server} acknowledged`,
      );
    }
  }

  /** Checks that a lagging replica has the writes that its master acknowledged before a time, and still has. */
  verifyLagging(master: Copy, replica: Copy, before: number): void {
    for (const key of KEYS) {
      const old = this.#listMissing(key, [replica.data.values[key] ?? null]).find(
        ({ server, at, write }) =>
          server === master.address && at < before && containsWrite(master.data.values[key], write),
      );
      if (old === undefined) continue;
      this.#options.onViolation(
        `${replica.address} stays promotable without a write to key ${key} that is older than failover_max_loss`,
      );
    }
  }

  #listMissing(key: number, values: readonly Value[]): readonly Acknowledged[] {
    const writes = this.#writes[key] ?? [];
    const isPresent = ({ write }: Acknowledged): boolean =>
      values.some((value) => containsWrite(value, write));
    return writes.slice(writes.findLastIndex(isPresent) + 1);
  }
}
