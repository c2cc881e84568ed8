// Decides whether keys fit into the masters, for every import and restore.
import { AdminError } from '@undermoon/admin';
import { parseServerUsage, type ServerUsage } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { formatBytes } from '@undermoon/runtime';
import type { SlotRanges } from '@undermoon/slots';

import { ImportClient, withClient } from './import-client.ts';
import { getSlotRanges } from './import-source.ts';
import { NOTHING_WRITTEN } from './outcome.ts';
import type { TargetServers } from './target-clients.ts';

/** The memory of one master, in bytes. */
export interface MasterMemory {
  readonly address: string;
  readonly slots: SlotRanges;
  /** Number of keys that it has now. */
  readonly keyCount: number;
  /** What counts towards `maxmemory` now. */
  readonly usedBytes: number;
  /** An estimate of what the keys add, including the growth of the replication backlog. Negative if they free memory. */
  readonly addedBytes: number;
  /** `maxmemory`, or 0 for no limit. */
  readonly maxBytes: number;
  /** The memory of its machine, or 0 if that is unknown. */
  readonly systemBytes: number;
  /** `maxmemory-policy`. */
  readonly evictionPolicy: string;
}

export interface Master extends ServerUsage, Pick<MasterMemory, 'address' | 'slots'> {
  /** How much its replication backlog can still grow. */
  readonly backlogFreeBytes: number;
}

/** A server needs no extra buffer to receive a value up to this size. */
export const SMALL_VALUE_BYTES: number = 32 * 1024;
/** The shares of its free memory that a plan may take, and at which writing stops, if a master would evict its own keys. */
const FREE_SHARE = { planned: 0.9, written: 0.95 };
const ADVICE = 'Increase maxmemory or add shards. To try anyway, pass --force';

export function fetchMasters({ nodes, access }: TargetServers): Promise<Master[]> {
  return Promise.all(
    nodes.map(async (node) => {
      const info = parseInfo(await withClient(node.address, access, (one) => one.callText('INFO')));
      const read = (name: string): number => Number(info.get(name) ?? 0);
      const free = read('repl_backlog_size') - read('repl_backlog_histlen');
      return {
        ...parseServerUsage(info, null),
        address: node.address,
        slots: getSlotRanges(node),
        backlogFreeBytes: Math.max(0, free) * read('repl_backlog_active'),
      };
    }),
  );
}

/** Returns a master's memory once its data has grown by `dataBytes`, and it has replicated `sentBytes`. */
export function projectMemory(master: Master, dataBytes: number, sentBytes: number): MasterMemory {
  const { address, slots, keyCount, usedBytes, maxBytes, systemBytes, evictionPolicy } = master;
  const addedBytes = Math.round(dataBytes + Math.min(master.backlogFreeBytes, sentBytes));
  return { address, slots, keyCount, usedBytes, addedBytes, maxBytes, systemBytes, evictionPolicy };
}

export function canLoseKeys({
  keyCount,
  maxBytes,
  evictionPolicy,
}: Master | MasterMemory): boolean {
  return keyCount > 0 && maxBytes > 0 && evictionPolicy !== 'noeviction';
}

/**
 * Names the masters that lack memory, or returns `null`.
 * @param isLimitNew Also checks the masters that do not grow.
 */
export function describeShortage(
  masters: readonly MasterMemory[],
  isLimitNew = false,
): string | null {
  const problems = masters.flatMap((master) => {
    const { address, usedBytes, addedBytes, maxBytes, systemBytes, evictionPolicy } = master;
    const limit = Math.min(maxBytes || Infinity, systemBytes || Infinity);
    const neededBytes =
      usedBytes + Math.max(addedBytes, addedBytes / (canLoseKeys(master) ? FREE_SHARE.planned : 1));
    if (neededBytes <= limit || (addedBytes <= 0 && !isLimitNew)) return [];
    const needs = `${address} would need about ${formatBytes(neededBytes)}`;
    if (limit !== maxBytes) return `${needs}, but its machine has ${formatBytes(limit)}`;
    const effect = evictionPolicy === 'noeviction' ? 'reject writes' : 'evict keys';
    return `${needs}, and would ${effect} at ${formatBytes(limit)}`;
  });
  return problems.length === 0 ? null : `not enough memory: ${problems.join('; ')}`;
}

/** @throws AdminError IMPORT if a master lacks memory */
export function checkMemory(masters: readonly MasterMemory[]): void {
  const shortage = describeShortage(masters);
  if (shortage !== null)
    throw new AdminError('IMPORT', `${shortage}. ${ADVICE}. ${NOTHING_WRITTEN}`);
}

/** Notices that masters are about to evict their own keys, because an estimate was too low or the data has grown. */
export class MemoryGuard {
  readonly #watched: readonly { client: ImportClient; start: Master }[];

  /** @param masters Their state before the first write. */
  constructor({ access }: TargetServers, masters: readonly Master[]) {
    this.#watched = masters.filter(canLoseKeys).map((start) => ({
      client: new ImportClient(start.address, access, 0),
      start,
    }));
  }

  /** @throws AdminError IMPORT */
  async check(): Promise<void> {
    const checks = this.#watched.map(async ({ client, start }) => {
      const info = parseInfo(await client.callText('INFO'));
      const { usedBytes, maxBytes, evictedKeysTotal } = parseServerUsage(info, null);
      const allowedBytes = FREE_SHARE.written * ((maxBytes || Infinity) - start.usedBytes);
      // Evicting a large key can bring a master far below its limit again.
      const evicted = evictedKeysTotal - start.evictedKeysTotal;
      if (evicted <= 0 && usedBytes - start.usedBytes <= allowedBytes) return;
      const effect = evicted > 0 ? `and has evicted ${evicted} keys` : 'at which it evicts keys';
      const message = `stopped because ${client.address} has reached its maxmemory of ${formatBytes(maxBytes)}, ${effect}. ${ADVICE}`;
      throw new AdminError('IMPORT', message);
    });
    await Promise.all(checks);
  }

  close(): void {
    for (const { client } of this.#watched) client.close();
  }
}
