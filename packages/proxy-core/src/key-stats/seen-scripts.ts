// Remembers a recent call of each script on a cluster with one shard, and judges what further shards would mean for it.
import { Buffer } from 'node:buffer';
import type { SpreadScript } from '@undermoon/cluster-meta';
import type { KeyPlacement } from '@undermoon/slots';
import type { ScriptFacts } from '../lua/script-facts.ts';
import { LARGE_COPY_BYTES } from './copied-keys.ts';
import { formatLatin1Key } from './key-names.ts';
import { suggestPrefix } from './suggest-prefix.ts';

const SCRIPTS_MAX = 256;
const SAMPLE_MS = 1000;

export interface SeenCall extends Pick<ScriptFacts, 'usesDeclaredKeysOnly' | 'keyspaceUse'> {
  /** The digest of the script, or the name of the function. */
  readonly name: string;
  /** As Latin-1. */
  readonly keys: readonly string[];
  readonly atMs: number;
}

/** What a server says about a key. */
export interface KeySize {
  readonly bytes: number;
  readonly type: string;
}

export class RecentCalls {
  /** By name, the least recently sampled first. */
  readonly #calls = new Map<string, SeenCall>();

  isDue(name: string, nowMs: number): boolean {
    return nowMs - (this.#calls.get(name)?.atMs ?? -SAMPLE_MS) >= SAMPLE_MS;
  }

  add(call: SeenCall): void {
    this.#calls.delete(call.name);
    const [oldest = ''] = this.#calls.keys();
    if (this.#calls.size >= SCRIPTS_MAX) this.#calls.delete(oldest);
    this.#calls.set(call.name, call);
  }

  list(): SeenCall[] {
    return [...this.#calls.values()];
  }
}

/**
 * Returns `null` if further shards would change little.
 * @param sizes For each of the call's keys.
 */
export function judgeCall(
  { name, keys, usesDeclaredKeysOnly, keyspaceUse }: SeenCall,
  sizes: readonly KeySize[],
  { placement, borrowedBytesMax }: { placement: KeyPlacement; borrowedBytesMax: number },
): SpreadScript | null {
  const [first] = keys;
  const script = {
    name: formatLatin1Key(name),
    key: first === undefined ? null : formatLatin1Key(first),
    bytes: 0,
    prefix: suggestPrefix(keys),
  };
  if (keyspaceUse !== 'none') return { ...script, effect: 'keyspace', prefix: null };
  const measured = keys.map((key, i) => ({
    key,
    slot: placement.getLatin1Slot(key),
    ...(sizes[i] ?? { bytes: 0, type: 'none' }),
  }));
  const bySize = measured.toSorted((a, b) => b.bytes - a.bytes);
  // See `planShares` for the choice of the home, which moves only for keys of some size.
  const [home] =
    usesDeclaredKeysOnly && (bySize[0]?.bytes ?? 0) > 8 * LARGE_COPY_BYTES ? bySize : measured;
  const copied = bySize.filter(({ slot }) => slot !== home?.slot);
  const bytes = copied.reduce((sum, each) => sum + each.bytes, 0);
  const costly =
    bytes >= LARGE_COPY_BYTES
      ? copied[0]
      : copied.find(({ type }) => type === 'list' || type === 'stream');
  if (costly !== undefined) {
    const effect = bytes > borrowedBytesMax ? 'too-large' : 'copies';
    return { ...script, effect, key: formatLatin1Key(costly.key), bytes };
  }
  const isGrouped = (key: string): boolean =>
    /^[^{]*\{[^}]+\}/.test(key) ||
    placement.findPrefix(Buffer.from(key, 'latin1'), 0, key.length) !== null;
  const isSettled = first !== undefined && copied.length === 0 && isGrouped(first);
  return usesDeclaredKeysOnly || isSettled ? null : { ...script, effect: 'computes' };
}
