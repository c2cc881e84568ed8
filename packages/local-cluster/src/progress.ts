import type { findBlocker } from '@undermoon/admin';

import type { Deadline } from './deadline.ts';

type View = Parameters<typeof findBlocker>[0];

/** Returns a function that takes successive views of a cluster, and notes each solved problem and each advancing sync. */
export function createProgressTracker(deadline: Deadline): (view: View) => void {
  let previous: readonly string[] = [];
  return ({ snapshot, problems, brokerError }) => {
    if (snapshot === null || brokerError) return;
    const current = problems.map(({ code, subject }) => `${code} ${subject}`);
    for (const problem of previous) if (!current.includes(problem)) deadline.noteProgress(problem);
    previous = current;
    for (const { address, fullSync } of snapshot.proxies.flatMap(({ nodes }) => nodes))
      if (fullSync) deadline.noteProgress(`${address} is ${fullSync.phase}`, fullSync.bytes);
  };
}
