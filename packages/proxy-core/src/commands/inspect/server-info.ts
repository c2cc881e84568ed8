import type { Buffer } from 'node:buffer';
import { formatMebibytes } from '../../stats/info.ts';
import type { Fields } from '../../stats/proxy-stats.ts';

/** The values of one field, one per server. */
type Values = readonly string[];

const NUMBER = /^-?\d{1,18}(\.\d+)?$/;
/**
 * Fields that cannot be summed, such as ratios, times, flags and per-host constants. The maximum is reported
 * instead.
 */
const NON_ADDITIVE =
  /(_ratio|_perc|_time|_sec|_age|_version|_in_progress|_enabled|_scheduled|^async_loading|^total_system_memory|^hz|^configured_hz|^arch_bits|^lru_clock|^process_id|^tcp_port|^uptime_in_\w+|^number_of_\w+|^tracking_total_prefixes)$/;
const PERCENTILE = /^p[\d.]+$/;
const NO_EVICTION = 'noeviction';

/**
 * Merges the INFO replies of several servers into `Section.field` and value pairs. Counters are summed; other
 * fields report the worst value, such as the highest ratio or a failed save. Error replies are ignored.
 */
export function mergeInfo(replies: readonly Buffer[]): Fields {
  const found = new Map<string, string[]>();
  for (const reply of replies) {
    let section = '';
    for (const line of reply.toString('latin1').split('\r\n')) {
      const colon = line.indexOf(':');
      if (line.includes('# ')) section = line.slice(line.indexOf('# ') + 2);
      else if (section !== '' && colon > 0) {
        const name = `${section}.${line.slice(0, colon)}`;
        const values = found.get(name);
        if (values === undefined) found.set(name, [line.slice(colon + 1)]);
        else values.push(line.slice(colon + 1));
      }
    }
  }
  return [...found].map(([name, values]): [string, string | number] => {
    // A field such as `used_memory_human` is formatted again from the merged `used_memory`.
    const isReadable = name.endsWith('_human');
    const numbers = isReadable ? found.get(name.slice(0, -'_human'.length)) : undefined;
    const field = name.slice(name.indexOf('.') + 1);
    if (numbers === undefined) return [name, mergeValues(field, values)];
    return [name, formatHumanField(Number(mergeValues(field.slice(0, -'_human'.length), numbers)))];
  });
}

function formatHumanField(bytes: number): string {
  return bytes === 0 ? '0B' : formatMebibytes(bytes);
}

function mergeValues(name: string, values: Values): string {
  const [first = ''] = values;
  if (values.length === 1) return first;
  // Clients such as ioredis send nothing while this is 1, although the other shards could serve them.
  if (name === 'loading') return values.includes('0') ? '0' : first;
  // Redisson sends WAITAOF if this is 1, which fails on a server without an AOF.
  if (name === 'aof_enabled' && values.includes('0')) return '0';
  // 0 means no limit, so one such server makes the total unlimited.
  if (name === 'maxmemory' && values.includes('0')) return '0';
  // If any server evicts keys, clients must not be told that none does.
  if (name === 'maxmemory_policy') return values.find((value) => value !== NO_EVICTION) ?? first;
  if (values.every((value) => NUMBER.test(value))) return mergeNumbers(name, values);
  if (first.includes('=')) return mergeLists(values);
  // A status such as `rdb_last_bgsave_status` is "ok" or "err".
  return values.find((value) => value === 'err') ?? first;
}

function mergeNumbers(name: string, values: Values): string {
  const numbers = values.map(Number);
  const isWorst = NON_ADDITIVE.test(name) || PERCENTILE.test(name);
  const merged = isWorst ? Math.max(...numbers) : numbers.reduce((sum, value) => sum + value, 0);
  return Number.isInteger(merged) ? String(merged) : merged.toFixed(2);
}

/** Merges values such as `keys=3,expires=1,avg_ttl=1000`. */
function mergeLists(values: Values): string {
  const lists = values.map(
    (value) =>
      new Map(value.split(',').map((part) => [part.split('=')[0] ?? '', part.split('=')[1] ?? ''])),
  );
  const getNumbers = (name: string) => lists.map((list) => Number(list.get(name) ?? 0));
  const average = (name: string, weight: string): number => {
    const weights = getNumbers(weight);
    const count = weights.reduce((sum, value) => sum + value, 0);
    const total = getNumbers(name).reduce((sum, value, i) => sum + value * (weights[i] ?? 0), 0);
    return count === 0 ? 0 : total / count;
  };
  return [...(lists[0]?.keys() ?? [])]
    .map((name) => {
      if (name === 'avg_ttl') return `${name}=${Math.floor(average(name, 'expires'))}`;
      if (name === 'usec_per_call') return `${name}=${average(name, 'calls').toFixed(2)}`;
      return `${name}=${mergeNumbers(
        name,
        lists.map((list) => list.get(name) ?? '0'),
      )}`;
    })
    .join(',');
}
