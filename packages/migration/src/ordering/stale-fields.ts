/** Approximate memory used per field, in addition to its name. */
const FIELD_OVERHEAD_BYTES = 64;
const BYTES_MAX = 64 * 1024 * 1024;

/**
 * The fields of large hashes that must be copied again.
 *
 * A write that depends on a field's expiry cannot be replayed: the destination is a master, and may have expired the
 * field by its own clock. Copying only that field again is exact, and costs the same for a hash of any size.
 */
export class StaleFields {
  /** Approximate memory used. */
  bytes = 0;
  readonly #byKey = new Map<string, Set<string>>();

  get keyCount(): number {
    return this.#byKey.size;
  }

  /** Returns the keys that have stale fields, those served least recently first. */
  keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Returns `false`, and adds nothing, if the memory limit has been reached. */
  add(key: string, fields: readonly string[]): boolean {
    if (this.bytes > BYTES_MAX) return false;
    const stale = this.#byKey.get(key) ?? new Set();
    for (const field of fields) {
      if (!stale.has(field)) this.bytes += field.length + FIELD_OVERHEAD_BYTES;
      stale.add(field);
    }
    if (stale.size > 0) this.#byKey.set(key, stale);
    return true;
  }

  /** Returns up to `count` fields of a key, oldest first. They stay stale until `settle`. */
  peek(key: string, count: number): string[] {
    const fields: string[] = [];
    for (const field of this.#byKey.get(key) ?? []) if (fields.push(field) >= count) break;
    return fields;
  }

  /** Marks fields as in sync, by default all fields of the key. */
  settle(key: string, fields?: readonly string[]): void {
    const stale = this.#byKey.get(key);
    if (stale === undefined) return;
    for (const field of fields ?? stale) {
      if (stale.delete(field)) this.bytes -= field.length + FIELD_OVERHEAD_BYTES;
    }
    this.#byKey.delete(key);
    if (stale.size > 0) this.#byKey.set(key, stale);
  }
}
