import { Buffer } from 'node:buffer';

import { TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { quoteKey } from '@undermoon/migration/internal';

import type { History } from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import { CommandDecoder } from '../search/command-decoder.ts';
import { createShard } from '../search/shard-log.ts';
import type { KeySelection } from './select-data.ts';

/** What all tags of a tenant's flush start with, so that other segments need not be decoded. */
const TENANT_TAG = Buffer.from(TAGGED_COMMANDS.flushTenantKeys[0].slice(0, 4));
const MOVE_KEY = Buffer.from('undermoon:moving:');
/** How many segments at the end of a history are examined, because the last one alone can be very short. */
const RECENT_SEGMENTS = 2;
const NAMED_MAX = 10;

/** Finds reasons to doubt a point that only its logs show. */
export class LogWarnings {
  readonly #keys: KeySelection;
  readonly #decoder = new CommandDecoder({ names: [], hasValues: false });
  readonly #flushedTenants = new Set<string>();
  #hasRecentMoves = false;

  constructor(keys: KeySelection) {
    this.#keys = keys;
  }

  /** Adds the contents of `history.segments[index]`. */
  add({ slots }: Mark, { root, segments }: History, index: number, bytes: Buffer): void {
    this.#hasRecentMoves ||= index >= segments.length - RECENT_SEGMENTS && bytes.includes(MOVE_KEY);
    if (!bytes.includes(TENANT_TAG)) return;
    const serverDatabase = (segments[index - 1] ?? root).database ?? 0;
    const place = { timeline: '', replicationId: '', offset: 0, discardedFrom: Infinity };
    const shard = createShard(slots);
    const writes = this.#decoder.decode({ ...place, bytes, serverDatabase }, shard, {
      nextSlots: slots,
      placements: [this.#keys.placement],
    });
    for (const { tenant, database, keys } of writes) {
      if (tenant === null || this.#flushedTenants.size > NAMED_MAX) continue;
      if (keys.some((key) => this.#keys.has(database ?? 0, key))) this.#flushedTenants.add(tenant);
    }
  }

  /** @param marks Those that were replayed. */
  list(marks: readonly Mark[]): string[] {
    const warnings: string[] = [];
    const tenants = [...this.#flushedTenants].map((tenant, i) =>
      i < NAMED_MAX ? quoteKey(tenant) : 'and others',
    );
    if (tenants.length > 0)
      warnings.push(
        `this point comes after a flush by the tenant ${tenants.join(', ')}. "undermoon backup log <location> --command flushall" shows how to undo that`,
      );
    // A move can be in the marks of both of its shards only if the destination was written to between the two passes.
    if (this.#hasRecentMoves && marks.some(({ settledOffset }) => settledOffset !== undefined))
      warnings.push(
        'clients were moving data between shards at this point. What LMOVE, SMOVE or RENAME moved while the shards were sampled can be in both keys',
      );
    return warnings;
  }
}
