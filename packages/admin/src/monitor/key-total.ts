// While slots migrate, their keys are on two masters: first as a growing copy, and then until the source has deleted
// them. No server counts keys by slot, so the masters' sum is only an upper bound then. The total therefore stays at
// its last exact value, unless the sum falls below that, which proves a deletion.
import type { ProxyStatus } from '../status/snapshot.ts';

/** A proxy reports a count that is up to a second older than the rest of its report. */
const SETTLE_MS = 3000;

/** A cluster's number of keys, and what is needed to continue it. */
export interface KeyTotal {
  /** `null` unless all masters report. */
  readonly count: number | null;
  /** The last sum that counted no key twice, or `null` if there was none. */
  readonly exactCount: number | null;
  /** How the slots were divided. A short migration can fall between two polls. */
  readonly division: string;
  /** From this Unix time on, the sum is exact. `null` while keys are on two masters. */
  readonly exactFrom: number | null;
}

/** Continues a cluster's total with the `sum` of its masters at `time`. */
export function advanceKeyTotal(
  previous: KeyTotal | undefined,
  sum: number | null,
  proxies: readonly ProxyStatus[],
  time: number,
): KeyTotal {
  const division = proxies
    .flatMap(({ nodes }) => nodes.flatMap(({ slots, slotCount }) => (slotCount > 0 ? slots : [])))
    .toSorted()
    .join(' ');
  let exactFrom = previous === undefined ? time : previous.exactFrom;
  if (proxies.some(hasStrayKeys)) exactFrom = null;
  else if (exactFrom === null || division !== (previous?.division ?? division))
    exactFrom = time + SETTLE_MS;
  const last = previous?.exactCount ?? null;
  if (sum === null) return { count: null, exactCount: last, division, exactFrom };
  const isExact = exactFrom !== null && time >= exactFrom;
  const count = isExact ? sum : Math.min(sum, last ?? sum);
  // Once exact, it stays so if the clock is set back.
  return isExact
    ? { count, exactCount: sum, division, exactFrom: 0 }
    : { count, exactCount: last, division, exactFrom };
}

function hasStrayKeys({ nodes, report }: ProxyStatus): boolean {
  return (
    nodes.some(({ migrations }) => migrations.length > 0) ||
    (report !== undefined &&
      (report.migrations.length > 0 ||
        report.servers.some(({ cleanedKeyCount }) => cleanedKeyCount !== undefined)))
  );
}
