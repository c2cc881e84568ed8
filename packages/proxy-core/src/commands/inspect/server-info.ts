import type { Buffer } from 'node:buffer';
import { getOrCreate } from '@undermoon/runtime';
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
const HUMAN = '_human';

/** A line of a server's reply. */
interface Line {
  readonly text: string;
  /** The section that the next line belongs to. */
  readonly section: string;
  /** `null` if the line is no field. */
  readonly field: Field | null;
  readonly value: string;
}

/** What is known about one name, for all servers. */
interface Field {
  /** `Section.field`, and the second part of that. */
  readonly name: string;
  readonly shortName: string;
  /** The merge that has last found this field, and the number of `values` that it has found. */
  round: number;
  count: number;
  readonly values: string[];
  /** The result for `values`, or `null` if they have changed. */
  merged: Fields[number] | null;
}

/**
 * Merges the INFO replies of several servers into `Section.field` and value pairs. Counters are summed; other
 * fields report the worst value, such as the highest ratio or a failed save. Error replies are ignored.
 *
 * Few of a server's lines change between two calls, so only those are parsed and merged again.
 */
export class InfoMerger {
  #replies: readonly Buffer[] = [];
  #lines: (readonly Line[])[] = [];
  readonly #fields = new Map<string, Field>();
  #round = 0;
  #result: Fields = [];

  merge(replies: readonly Buffer[]): Fields {
    const isSame = replies.map(
      (reply, i) => this.#replies[i] === reply || this.#replies[i]?.equals(reply) === true,
    );
    if (replies.length === this.#replies.length && !isSame.includes(false)) return this.#result;
    this.#replies = replies;
    this.#lines = replies.map((reply, i) => {
      const before = this.#lines[i] ?? [];
      return isSame[i] === true ? before : this.#parse(reply, before);
    });
    const found = this.#collect();
    if (this.#fields.size > found.length) this.#forgetMissing();
    return (this.#result = found.map((field) => this.#mergeField(field)));
  }

  #parse(reply: Buffer, before: readonly Line[]): Line[] {
    let section = '';
    return reply
      .toString('latin1')
      .split('\r\n')
      .map((text, i) => {
        const known = before[i];
        const isKnown = known?.text === text && (before[i - 1]?.section ?? '') === section;
        const line = isKnown ? known : this.#parseLine(text, section);
        ({ section } = line);
        return line;
      });
  }

  #parseLine(text: string, section: string): Line {
    const [title, colon] = [text.indexOf('# '), text.indexOf(':')];
    if (title >= 0) return { text, section: text.slice(title + 2), field: null, value: '' };
    if (section === '' || colon <= 0) return { text, section, field: null, value: '' };
    const shortName = text.slice(0, colon);
    const name = `${section}.${shortName}`;
    const create = (): Field => ({ name, shortName, round: 0, count: 0, values: [], merged: null });
    const field = getOrCreate(this.#fields, name, create);
    return { text, section, field, value: text.slice(colon + 1) };
  }

  /** Updates the values of the fields, and lists those that have any. */
  #collect(): Field[] {
    const round = ++this.#round;
    const found: Field[] = [];
    for (const lines of this.#lines) {
      for (const { field, value } of lines) {
        if (field === null) continue;
        if (field.round !== round) {
          field.round = round;
          field.count = 0;
          found.push(field);
        }
        if (field.values[field.count] !== value) field.merged = null;
        field.values[field.count++] = value;
      }
    }
    for (const field of found) {
      if (field.values.length === field.count) continue;
      field.values.length = field.count;
      field.merged = null;
    }
    return found;
  }

  #forgetMissing(): void {
    for (const [name, { round }] of this.#fields)
      if (round !== this.#round) this.#fields.delete(name);
  }

  #mergeField(field: Field): Fields[number] {
    const { name, shortName, values } = field;
    // A field such as `used_memory_human` is formatted again from the merged `used_memory`.
    const bytes = name.endsWith(HUMAN) ? this.#fields.get(name.slice(0, -HUMAN.length)) : undefined;
    if (bytes !== undefined) return [name, formatHumanField(Number(this.#mergeField(bytes)[1]))];
    return (field.merged ??= [name, mergeValues(shortName, values)]);
  }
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
  const lists = values.map(parseList);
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

function parseList(value: string): ReadonlyMap<string, string> {
  const list = new Map<string, string>();
  for (const part of value.split(',')) {
    const [name = '', number = ''] = part.split('=');
    list.set(name, number);
  }
  return list;
}
