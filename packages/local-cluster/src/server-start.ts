import type { NodeAccess } from '@undermoon/admin';
import { withProbe } from '@undermoon/admin/internal';

import type { Child } from './child.ts';
import type { Deadline } from './deadline.ts';
import { waitUntilReady } from './readiness.ts';

/**
 * Waits until a Redis server has loaded its data, which counts as progress.
 * @returns Its run ID, or `null` if it rejects the login.
 */
export function waitForServer(
  child: Child,
  access: NodeAccess,
  deadline: Deadline,
): Promise<string | null> {
  const { name, address } = child.spec;
  return withProbe(address, access, async (probe) => {
    let runId: string | null = null;
    const check = async (): Promise<string[]> => {
      if (child.exit !== null) throw child.createExitError();
      const info = await probe.queryFields('INFO');
      if (probe.failure !== null) return [`${name} (${address}) does not reply: ${probe.failure}`];
      runId = info?.get('run_id') ?? null;
      if (info?.get('loading') !== '1') return [];
      deadline.noteProgress(`${name} loads`, Number(info.get('loading_loaded_bytes')));
      return [`${name} (${address}) is loading its data`];
    };
    await waitUntilReady({ deadline, check });
    return runId;
  });
}
