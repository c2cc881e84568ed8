// While slots migrate, the count of served keys can be unknown or an estimate (see `served-keys.ts`). The total then stays
// at its last value, unless there is evidence of a change: the masters store fewer keys in all, or one whose count is
// exact has gained or lost some.
import { sum } from '../status/collect/rates.ts';
import { listDeletingMasters } from '../status/describe/served-keys.ts';
import type { NodeStatus, ProxyStatus } from '../status/snapshot.ts';

/** A proxy reports a count that is up to a second older than the rest of its report. */
const SETTLE_MS = 3000;

/** A cluster's number of keys, and what is needed to continue it. */
export interface KeyTotal {
  /** `null` if a master does not report, or if there is no last value to keep. */
  readonly count: number | null;
  /** The last count of served keys that was adopted, or `null` if there was none. */
  readonly lastCount: number | null;
  /** The keys that each master stored, including copies. */
  readonly stored: ReadonlyMap<string, number | null>;
  /** How the slots were divided. A short migration can fall between two polls. */
  readonly division: string;
  /** From this Unix time on, no report is from before a handover or a cleanup. `null` while a source deletes keys. */
  readonly settledFrom: number | null;
}

/** Continues a cluster's total with the number of keys that its masters have `served` at `time`. */
export function advanceKeyTotal(
  previous: KeyTotal | undefined,
  served: number | null,
  proxies: readonly ProxyStatus[],
  time: number,
): KeyTotal {
  const masters = proxies.flatMap(({ nodes }) =>
    nodes.filter(({ role, shard }) => role === 'master' && shard !== null),
  );
  const stored = new Map(masters.map(({ address, keyCount }) => [address, keyCount]));
  const division = masters
    .flatMap(({ slots, slotCount }) => (slotCount > 0 ? slots : []))
    .toSorted()
    .join(' ');
  let settledFrom = previous === undefined ? time : previous.settledFrom;
  if (listDeletingMasters(proxies).size > 0) settledFrom = null;
  else if (settledFrom === null || division !== (previous?.division ?? division))
    settledFrom = time + SETTLE_MS;
  const isSettled = settledFrom !== null && time >= settledFrom;
  // Once settled, it stays so if the clock is set back.
  const state = { stored, division, settledFrom: isSettled ? 0 : settledFrom };
  const last = previous?.lastCount ?? null;
  const counts = [...stored.values()];
  if (counts.includes(null)) return { ...state, count: null, lastCount: last };
  const isEstimate = masters.some((node) => node.slotCount > 0 && isReceiving(node));
  const hasWrites = masters.some(
    (node) => !isReceiving(node) && node.keyCount !== previous?.stored.get(node.address),
  );
  if (isSettled && (!isEstimate || hasWrites))
    return { ...state, count: served, lastCount: served };
  return { ...state, count: last === null ? served : Math.min(sum(counts), last), lastCount: last };
}

function isReceiving({ migrations }: NodeStatus): boolean {
  return migrations.some(({ direction }) => direction === 'from');
}
