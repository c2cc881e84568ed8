// When a cluster changes its key prefixes, each proxy restores the keys that leave its shard on their new one, and then
// unlinks them. Both logs show ordinary commands, which only as a pair differ from those of a client.
import { hasSlot, type KeyPlacement } from '@undermoon/slots';
import { getOrCreate } from '@undermoon/runtime';

import type { Write } from './command-decoder.ts';

/** What the logs show about a key that the change gives to another shard. */
interface MovedKey {
  /** The last UNLINK on its former shard. */
  deletion: string | null;
  /** The first RESTORE on its new shard, and its repetitions. */
  readonly copies: string[];
  /** True once a client has written to that copy. */
  isInUse: boolean;
}

const formatId = ({ replicationId, offset }: Write): string => `${replicationId} ${offset}`;

/** Finds the commands with which one change of the prefixes has moved keys. */
export class PrefixMoves {
  readonly #placements: readonly [before: KeyPlacement, after: KeyPlacement];
  readonly #keys = new Map<string, MovedKey>();
  #commands: ReadonlySet<string> | null = null;

  constructor(before: KeyPlacement, after: KeyPlacement) {
    this.#placements = [before, after];
  }

  /** Pass the writes of all shards between the marks around the change, each shard's in order. */
  add(write: Write): void {
    if (write.database !== 0) return;
    for (const key of write.keys) {
      const [wasOwned, isOwned] = this.#placements.map((placement) =>
        hasSlot(write.slots, placement.getKeySlot(key)),
      );
      if (wasOwned === isOwned) continue;
      const moved = getOrCreate(this.#keys, key.toString('latin1'), (): MovedKey => ({
        deletion: null,
        copies: [],
        isInUse: false,
      }));
      if (wasOwned === true) {
        if (write.command === 'UNLINK') moved.deletion = formatId(write);
      } else if (write.command !== 'RESTORE') moved.isInUse ||= moved.copies.length > 0;
      else if (!moved.isInUse) moved.copies.push(formatId(write));
    }
  }

  /** Checks whether a write is part of the move. Call it after the last `add`. */
  has(write: Write): boolean {
    this.#commands ??= new Set(
      this.#keys
        .values()
        .flatMap(({ deletion, copies }) =>
          deletion === null || copies.length === 0 ? [] : [deletion, ...copies],
        ),
    );
    return this.#commands.has(formatId(write));
  }
}
