import { DURABILITIES } from '@undermoon/admin/internal';
import { seededRandom } from '@undermoon/testkit';

/**
 * What a short stall hits. `link` drops the packets between a master's host and a replica's, and `network` those between a master's host
 * and all other servers. The others freeze processes: `broker` the leading one, and `proxy` and `host` those of a master.
 */
const SHORT_KINDS = [
  'proxy',
  'master',
  'replica',
  'broker',
  'etcd',
  'coordinator',
  'host',
  'link',
  'network',
] as const;

/** `command` is a slow command on a master, and `long` freezes its host for much longer than the failure timeout. */
export const STALL_KINDS: readonly StallKind[] = [...SHORT_KINDS, 'command', 'long'];
export type StallKind = (typeof SHORT_KINDS)[number] | 'command' | 'long';

export const OPERATIONS = ['drain', 'scale'] as const;

/** One slot in each of three shards. */
export const SLOTS = [2000, 8000, 14_000] as const;

const SHORT_MS_MIN = 300;
const SHORT_MS_MAX = 4000;
const COMMAND_MS_MAX = 12_000;
const LONG_MS = 30_000;
const STALLS_PER_COMMAND = 16;
const OPERATION_PROBABILITY = 0.2;
/** A drain takes about this long, and scaling several times longer. */
const DRAIN_MS = 300;

export interface Stall {
  readonly kind: StallKind;
  readonly durationMs: number;
  readonly durability: string;
  /** Selects the shard. */
  readonly slot: number;
  /** Selects a replica, a coordinator or an etcd member, modulo their number. */
  readonly instance: number;
  /** An operation that starts `leadMs` before the stall. A drain empties the master's proxy. */
  readonly during: (typeof OPERATIONS)[number] | null;
  readonly leadMs: number;
}

/** Plans `count` short stalls and some slow commands, then one long stall. `only` may name kinds, operations and durability modes. */
export function planStalls(seed: number, count: number, only: readonly string[]): Stall[] {
  const random = seededRandom(seed);
  const kinds = selectNamed(STALL_KINDS, only);
  const shortKinds = SHORT_KINDS.filter((kind) => kinds.includes(kind));
  const probability = OPERATIONS.some((name) => only.includes(name)) ? 1 : OPERATION_PROBABILITY;
  const plan = (kind: StallKind, durationMs: number, during: Stall['during'] = null): Stall => ({
    kind,
    durationMs,
    durability: random.pick(selectNamed(DURABILITIES, only)),
    slot: random.pick(SLOTS),
    instance: random.int(6),
    during,
    leadMs: random.int(during === 'scale' ? 8 * DRAIN_MS : DRAIN_MS),
  });
  const short = Array.from({ length: shortKinds.length > 0 ? count : 0 }, () =>
    plan(
      random.pick(shortKinds),
      SHORT_MS_MIN + random.int(SHORT_MS_MAX - SHORT_MS_MIN + 1),
      random.chance(probability) ? random.pick(selectNamed(OPERATIONS, only)) : null,
    ),
  );
  const commands = Array.from(
    { length: Math.max(1, Math.round(count / STALLS_PER_COMMAND)) },
    (_, index) =>
      plan(
        'command',
        COMMAND_MS_MAX - (index === 0 ? 0 : random.int(COMMAND_MS_MAX - SHORT_MS_MAX)),
      ),
  );
  // A cluster then changes its durability only a few times.
  const sorted = [...short, ...commands].toSorted((a, b) =>
    a.durability.localeCompare(b.durability),
  );
  // With `replicated_strict`, a shard that has lost its only replica does not wait for it.
  const long = {
    ...plan('long', LONG_MS),
    durability: only.includes('async') ? 'async' : 'replicated',
  };
  return [...sorted, long].filter(({ kind }) => kinds.includes(kind));
}

/** Returns the choices that `only` names, or all if it names none. */
export function selectNamed<T extends string>(
  choices: readonly T[],
  only: readonly string[],
): readonly T[] {
  const named = choices.filter((choice) => only.includes(choice));
  return named.length > 0 ? named : choices;
}
