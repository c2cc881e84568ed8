// The decisions of table-barrier.ts. A hold tells each event loop to block the commands for the slots that change, and
// the loop confirms it with `held`. A commit installs the new table and resumes those commands.
import type { Step } from '@undermoon/runtime';

/**
 * State machine that switches several event loops to a new routing table. Invariant: no command is routed by the
 * old table after any command was routed by the new one.
 *
 * | phase   | event                    | next    | effects                                        |
 * |---------|--------------------------|---------|------------------------------------------------|
 * | idle    | change                   | holding | hold; without other loops: idle, commit        |
 * | holding | change                   | holding | extend the hold; all loops acknowledge again   |
 * | holding | held, by the last loop   | idle    | commit                                         |
 * | holding | held, not last or stale   | holding | -                                              |
 * | holding | timeout                  | idle    | report the late loops, commit                  |
 * | idle    | held, timeout            | idle    | -                                              |
 *
 * A newer target replaces the pending one, so changes never queue up. The timeout runs from the first hold.
 */
export interface BarrierState<Target> {
  /** The sequence number of the latest hold. Acknowledgements of earlier holds are ignored. */
  readonly generation: number;
  /** The table that is waiting to be committed, or `null` if the barrier is idle. */
  readonly target: Target | null;
  /** Event loops that have not acknowledged the hold and may still use the old table. */
  readonly awaited: ReadonlySet<number>;
}

export type BarrierEvent<Target> =
  /** `loops` lists the loops that must acknowledge the hold, excluding the control loop. */
  | { readonly kind: 'change'; readonly target: Target; readonly loops: readonly number[] }
  | { readonly kind: 'held'; readonly loop: number; readonly generation: number }
  | { readonly kind: 'timeout' };

export type BarrierEffect<Target> =
  | { readonly kind: 'hold'; readonly generation: number; readonly target: Target }
  | { readonly kind: 'commit'; readonly generation: number; readonly target: Target }
  | { readonly kind: 'late'; readonly loops: readonly number[] };

export const BARRIER_IDLE: BarrierState<never> = {
  generation: 0,
  target: null,
  awaited: new Set(),
};

export function stepBarrier<Target>(
  state: BarrierState<Target>,
  event: BarrierEvent<Target>,
): Step<BarrierState<Target>, BarrierEffect<Target>> {
  switch (event.kind) {
    case 'change': {
      const { target } = event;
      const generation = state.generation + 1;
      const next = { generation, target, awaited: new Set(event.loops) };
      if (next.awaited.size === 0) return commit(next, target, []);
      return { state: next, effects: [{ kind: 'hold', generation, target }] };
    }
    case 'held': {
      const { target, generation } = state;
      if (target === null || event.generation !== generation) return { state, effects: [] };
      const awaited = new Set([...state.awaited].filter((loop) => loop !== event.loop));
      if (awaited.size === 0) return commit(state, target, []);
      return { state: { ...state, awaited }, effects: [] };
    }
    case 'timeout': {
      const { target } = state;
      if (target === null) return { state, effects: [] };
      return commit(state, target, [{ kind: 'late', loops: [...state.awaited] }]);
    }
  }
}

function commit<Target>(
  { generation }: BarrierState<Target>,
  target: Target,
  before: readonly BarrierEffect<Target>[],
): Step<BarrierState<Target>, BarrierEffect<Target>> {
  return {
    state: { generation, target: null, awaited: new Set() },
    effects: [...before, { kind: 'commit', generation, target }],
  };
}
