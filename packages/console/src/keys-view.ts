import type { KeyMemory, KeyTraffic } from '@undermoon/cluster-meta';

import type * as Api from './api-types.ts';
import { round } from './round.ts';

interface Sample extends Pick<Api.KeysView, 'time' | 'notices'> {
  readonly stats: (KeyTraffic & { readonly memory: KeyMemory | null }) | null;
}

/** Arranges key statistics for the page. */
export function toKeysView(sample: Sample, owners: Api.SlotHeat['owners']): Api.KeysView {
  const { time, stats, notices } = sample;
  if (stats === null) return { time, hotKeys: [], bigKeys: [], users: [], prefixes: [], notices };
  const toKey = (name: { key: string; slot: number; database: number }): Api.KeyView => {
    const { key, slot, database } = name;
    const shard = owners.find(({ start, end }) => start <= slot && slot <= end)?.shard ?? null;
    return { key: withDatabase(key, database), slot, shard };
  };
  const namePrefix = ({ prefix, database }: { prefix: string; database: number }): string =>
    withDatabase(prefix || '(no prefix)', database);
  return {
    time,
    hotKeys: stats.hotKeys.map((key) => ({
      ...toKey(key),
      opsPerSecond: sumRates(key),
      share: Math.min(1, sumRates(key) / (sumRates(stats) || 1)),
    })),
    bigKeys: (stats.memory?.bigKeys ?? []).map((key) => ({
      ...toKey(key),
      bytes: key.bytes,
      type: key.type,
    })),
    users: joinUsage(
      stats.users.map((each) => [each.user, sumRates(each)]),
      stats.memory?.users.map((each) => [each.user, each.bytes]),
    ),
    prefixes: joinUsage(
      stats.prefixes.map((each) => [namePrefix(each), sumRates(each)]),
      stats.memory?.prefixes.map((each) => [namePrefix(each), each.bytes]),
    ),
    notices,
  };
}

function sumRates(rates: { readsPerSecond: number; writesPerSecond: number }): number {
  return round(rates.readsPerSecond + rates.writesPerSecond) ?? 0;
}

function withDatabase(name: string, database: number): string {
  return database === 0 ? name : `${name} (database ${database})`;
}

function joinUsage(
  traffic: readonly (readonly [string, number])[],
  memory: readonly (readonly [string, number])[] = [],
): Api.GroupUsage[] {
  const [rates, sizes] = [new Map(traffic), new Map(memory)];
  return [...new Set([...rates.keys(), ...sizes.keys()])].map((name) => ({
    name,
    opsPerSecond: rates.get(name) ?? 0,
    memoryBytes: round(sizes.get(name)),
  }));
}
