import { parseInfo } from '@undermoon/resp';

import { withClient } from './import-client.ts';
import type { TargetServers } from './target-clients.ts';

/** The clocks of a cluster's masters. They decide when a key expires, so this host's clock must not. */
export interface TargetClock {
  /** How far their median is ahead of this host's clock. */
  readonly clockOffsetMs: number;
  /** How far the fastest is ahead of the median. */
  readonly leadMs: number;
}

/** @throws AdminError IMPORT */
export async function fetchTargetClock({ nodes, access }: TargetServers): Promise<TargetClock> {
  const offsets = await Promise.all(
    nodes.map(async ({ address }) => {
      const info = await withClient(address, access, (client) => client.callText('INFO', 'server'));
      const time = parseInfo(info).get('server_time_usec');
      return time === undefined ? 0 : Math.round(Number(time) / 1000) - Date.now();
    }),
  );
  // With two, the earlier one never takes a live key for an expired one.
  const median = offsets.toSorted((a, b) => a - b)[(offsets.length - 1) >> 1] ?? 0;
  return { clockOffsetMs: median, leadMs: Math.max(median, ...offsets) - median };
}
