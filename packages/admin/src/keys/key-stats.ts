import {
  KEY_SCAN_MS_MAX,
  mergeKeyMemory,
  mergeKeyTraffic,
  parseKeyReport,
  type NodeMeta,
  type HotKey,
  type KeyMemory,
  type KeyTraffic,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';

import { checkPositiveInteger, invalidArgument, type ClusterOptions } from '../context.ts';
import { OTHER_CLUSTER, runQueries, type ProxyFailure } from './query-proxies.ts';
import { findSlotOwner } from '../migrations/slot-ownership.ts';
import type { UpstreamProxyOptions } from '../upstream-proxy.ts';

/** Options of `getKeyStats`. */
export interface KeyStatsOptions extends ClusterOptions {
  /** Maximum number of entries in each list. A proxy reports at most 100. Default: 20. */
  readonly count?: number | undefined;
  /**
   * Set it to false for a caller that may not see key names. The proxies then send only the totals, `slotHeat` and
   * `users`, which is also cheaper. Default: true.
   */
  readonly includeNames?: boolean | undefined;
  /**
   * Scans each master for at most this many milliseconds (up to 60,000) to fill `memory`, which needs `includeNames`.
   * A scan uses up to a quarter of the server's time. The next one continues where it stopped, and remembers the big
   * keys found so far. Default: 0, no scan.
   */
  readonly scanMs?: number | undefined;
}

/** A hot key and its location. */
export interface LocatedHotKey extends HotKey {
  /** The Redis master that owns the key's slot. */
  readonly master: NodeAddress | null;
}

/** The key statistics of a cluster. */
export interface KeyStats extends KeyTraffic {
  readonly hotKeys: readonly LocatedHotKey[];
  /** Big keys, and memory by prefix and by user. `null` without `scanMs`. */
  readonly memory: KeyMemory | null;
  /** False if any proxy has sampling disabled, so that its traffic is missing. */
  readonly isSampling: boolean;
  /** The proxies whose keys and traffic are missing. */
  readonly failures: readonly ProxyFailure[];
}

const DEFAULT_COUNT = 20;

/**
 * Returns the hot keys, the slot heat and the traffic by user and by key prefix of the last 10 seconds, summed over all
 * proxies of a cluster. It needs an `operate` token or the control password. Names are escaped as by redis-cli.
 * With `proxy` instead of `broker` and `cluster`, it queries a proxy in upstream mode.
 * @throws AdminError REFUSED if the cluster does not exist or no proxy replies, or INVALID_ARGUMENT
 */
export function getKeyStats(
  options: KeyStatsOptions | (UpstreamProxyOptions & Omit<KeyStatsOptions, keyof ClusterOptions>),
): Promise<KeyStats> {
  return runQueries(options, ['count', 'includeNames', 'scanMs'], async (send) => {
    const { count = DEFAULT_COUNT, includeNames = true, scanMs = 0 } = options;
    checkPositiveInteger('count', count);
    if (!Number.isInteger(scanMs) || scanMs < 0 || scanMs > KEY_SCAN_MS_MAX) {
      throw invalidArgument('scanMs', `an integer from 0 to ${KEY_SCAN_MS_MAX}`, scanMs);
    }
    if (scanMs > 0 && !includeNames) throw invalidArgument('scanMs', '0 without names', scanMs);
    const scanArgs = scanMs > 0 ? ['SCAN', `${scanMs}`] : [];
    const { nodes, values, failures } = await send({
      command: ['UMCTL', 'KEYSTATS', ...(includeNames ? scanArgs : ['NONAMES'])],
      durationMs: scanMs,
      parse: (reply) => {
        const report = parseKeyReport(getReplyText(reply) ?? '');
        const isOwn = !report.ok || 'proxy' in options || report.value.cluster === options.cluster;
        return isOwn ? report : OTHER_CLUSTER;
      },
    });
    const traffic = mergeKeyTraffic(values, count);
    const scans = values.flatMap(({ memory }) => memory ?? []);
    return {
      ...traffic,
      hotKeys: traffic.hotKeys.map((key) => ({ ...key, master: findMaster(nodes, key.slot) })),
      memory: scanMs > 0 ? mergeKeyMemory(scans, count) : null,
      isSampling: values.every(({ isSampling }) => isSampling),
      failures,
    };
  });
}

function findMaster(nodes: readonly NodeMeta[], slot: number): NodeAddress | null {
  return findSlotOwner(nodes, slot)?.address ?? null;
}
