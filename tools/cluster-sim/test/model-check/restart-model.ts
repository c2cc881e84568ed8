// An abstract model of a `replicated` master that restarts from its AOF while its replica is unreachable
// (docs/design/failover.md#restarted-masters). A server's data is the number of writes that it has, which is also its
// commit marker. A restart keeps any prefix of the writes, and an out-of-sync replica may keep replicating.
import { findPath } from './find-path.ts';

const WRITES_MAX = 4;

/** Rules that can be switched off, to show that each is necessary. */
export const RESTART_SAFEGUARDS = [
  'require the AOF to reach the cutoff',
  'take the cutoff after the lockout, not when the replica leaves the in-sync set',
  'forget the cutoff when the replica gets its password',
  'wait if there is no cutoff',
] as const;

type Safeguard = (typeof RESTART_SAFEGUARDS)[number];

const INITIAL = {
  phase: 'serving' as 'serving' | 'restarted' | 'restarted cleanly',
  master: 0,
  replica: 0,
  isInSync: true,
  isLockedOut: false,
  cutoff: null as number | null,
};

type State = typeof INITIAL;

/** Visits every reachable state. Returns how many of them resume alone, and a shortest path on which that loses a write. */
export function exploreRestarts(without: Safeguard | null): {
  readonly resumeCount: number;
  readonly counterexample: string | null;
} {
  let resumeCount = 0;
  const counterexample = findPath(
    INITIAL,
    (state) => {
      const steps = [...listSteps(state, without)];
      resumeCount += Number(steps.some(([name]) => name === 'resume'));
      return steps;
    },
    ({ phase, master, replica }) => phase === 'serving' && master < replica,
  );
  return { resumeCount, counterexample };
}

function* listSteps(state: State, without: Safeguard | null): Generator<[string, Partial<State>]> {
  const { phase, master, replica, isInSync, isLockedOut, cutoff } = state;
  yield ['restart the proxy', { cutoff: null }];
  for (let kept = 0; kept <= master; kept++)
    yield [`crash with ${kept} writes`, { phase: 'restarted', master: kept, isLockedOut: true }];
  if (phase !== 'serving') {
    const isProven =
      cutoff === null
        ? without === 'wait if there is no cutoff'
        : master >= cutoff || without === 'require the AOF to reach the cutoff';
    if (!isInSync && (isProven || phase === 'restarted cleanly'))
      yield ['resume', { phase: 'serving', cutoff: null }];
    return;
  }
  yield ['restart cleanly', { phase: 'restarted cleanly', isLockedOut: true }];
  if (master < WRITES_MAX) yield ['write', { master: master + 1 }];
  const isEarly =
    without === 'take the cutoff after the lockout, not when the replica leaves the in-sync set';
  if (isInSync)
    yield ['leave the in-sync set', { isInSync: false, cutoff: isEarly ? master : cutoff }];
  if (isLockedOut) {
    const isKept = without === 'forget the cutoff when the replica gets its password';
    yield ['take the cutoff', { cutoff: cutoff ?? master }];
    yield ['get the password', { isLockedOut: false, cutoff: isKept ? cutoff : null }];
  } else {
    yield ['lock out', { isLockedOut: true }];
    yield replica < master
      ? ['replicate', { replica: replica + 1 }]
      : ['join the in-sync set', { isInSync: true }];
  }
}
