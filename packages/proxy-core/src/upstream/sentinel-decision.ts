// Decides which server of a Sentinel group receives commands. It is pure: `sentinel-source.ts` gathers the input.
import type { NodeAddress } from '@undermoon/cluster-meta';

/** A master and the `config-epoch` of the failover that promoted it. */
export interface SentinelMaster {
  readonly address: NodeAddress;
  readonly epoch: number;
}

/** One Sentinel's view of the group. */
export interface SentinelReport extends SentinelMaster {
  /** Identifies the Sentinel, which may be known under several addresses. */
  readonly sentinelId: string;
  /** Number of Sentinels that it knows, including itself. */
  readonly sentinelCount: number;
}

/** Longer than Sentinels need to spread a new epoch, which they announce to each other every two seconds. */
export const EPOCH_RESET_AFTER_MS = 5000;

/**
 * Returns the master that should replace `current`, or `null` if there is none. The highest epoch wins, so Sentinels
 * that missed a failover are ignored. But epochs start again when Sentinels are reconfigured, so a majority wins once
 * no Sentinel has confirmed `current` for a while.
 * @param reports The latest report of each reachable Sentinel.
 * @param unconfirmedMs Time since a Sentinel last reported `current`, with its epoch.
 */
export function findNewMaster(
  current: SentinelMaster | null,
  reports: readonly SentinelReport[],
  unconfirmedMs: number,
): SentinelMaster | null {
  const [newest] = reports.toSorted((a, b) => b.epoch - a.epoch);
  if (newest === undefined) return null;
  const master = { address: newest.address, epoch: newest.epoch };
  if (current === null || master.epoch > current.epoch) return master;
  if (unconfirmedMs < EPOCH_RESET_AFTER_MS) return null;
  const agreeing = reports.filter(({ address }) => address === master.address);
  const votes = new Set(agreeing.map(({ sentinelId }) => sentinelId)).size;
  const count = Math.max(...reports.map(({ sentinelCount }) => sentinelCount));
  return votes > count / 2 ? master : null;
}

/**
 * Checks the `flags` and `failover-state` of SENTINEL MASTER for a master that does not respond. Valkey also sets
 * `s_down` when a manual failover starts, and clears it for a healthy master before the failover's next state.
 */
export function isReportedDown(flags: string, failoverState: string | undefined): boolean {
  return flags.includes(failoverState === 'wait_start' ? 'o_down' : 's_down');
}
