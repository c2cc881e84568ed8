import { requireDefined } from '@undermoon/runtime';
import { seededRandom } from '@undermoon/testkit';
import { FAILURES, type FaultName, STALLS, type Target } from './faults.ts';
import type { Scope } from './workload.ts';

/** Setups that are not linearizable. They show that the faults and the checker can find a violation. */
export const CONTROLS = ['async', 'no-receipts', 'unchecked-reads', 'no-relock'] as const;

export interface Plan {
  readonly seed: number;
  readonly control: (typeof CONTROLS)[number] | undefined;
  readonly durability: string;
  readonly replicas: number;
  readonly threads: number;
  readonly scope: Scope;
  readonly steps: readonly { readonly fault: FaultName; readonly stall: Target['stall'] }[];
}

const LOSING_STEPS = (['kill', 'unplug'] as const).map((fault) => ({
  fault,
  stall: 'cut-all' as const,
}));
const CONTROL_STEPS: Readonly<Record<(typeof CONTROLS)[number], Plan['steps']>> = {
  async: LOSING_STEPS,
  'no-receipts': LOSING_STEPS,
  'unchecked-reads': LOSING_STEPS,
  // Only one or two of these faults in ten leave a violation that a client sees.
  'no-relock': Array.from({ length: 40 }, () => ({ fault: 'kill-prepared', stall: 'delay' })),
};

/** The lowest three bits of the seed choose the cluster. All of it chooses the order and the details of the faults. */
export function planRun(seed: number, control?: Plan['control']): Plan {
  const random = seededRandom(seed);
  const replicas = seed & 1 ? 2 : 1;
  const threads = seed & 2 ? 3 : 1;
  const replicated = seed & 4 ? 'replicated_strict' : 'replicated';
  const durability = control === 'async' ? 'async' : replicated;
  const offset = random.int(STALLS.length);
  const steps: Plan['steps'] = control
    ? CONTROL_STEPS[control]
    : [...FAILURES, ...(['kill-coordinators', 'drain', 'scale'] as const)]
        .filter((fault) => replicas > 1 || fault !== 'kill-successor')
        .map((fault, index) => ({
          fault,
          stall: requireDefined(STALLS[(offset + index) % STALLS.length]),
          order: random.int(1000),
        }))
        .toSorted((a, b) => a.order - b.order);
  // A control must fail for its own reason.
  const controlScope = control === 'no-relock' ? 'groups' : 'keys';
  const scope = control === undefined ? 'all' : controlScope;
  return { seed, control, durability, replicas, threads, scope, steps };
}
