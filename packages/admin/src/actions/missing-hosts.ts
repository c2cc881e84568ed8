// What a plan does about a shape that needs more servers than are free.
import type { BrokerClient, ClusterPlan } from '@undermoon/broker-api/client';

import type { AdminOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { askLauncher } from '../launcher.ts';
import { getInstructions } from '../status/describe/installation.ts';

/** Keeps a typo from exhausting the machine's memory. */
const LOCAL_SERVERS_MAX = 48;

/** The step of a plan that has `startHosts`. */
export const START_HOSTS_STEP = 'start the missing hosts on this machine';

/** The broker's plan, or else the function that makes one possible. */
interface ShapePreview {
  readonly plan: ClusterPlan | null;
  readonly startHosts?: (admin: AdminOptions) => Promise<void>;
}

/**
 * Previews a shape of `serverCount` servers. Under `undermoon up`, missing servers are not an error, because it can start them.
 * @throws AdminError as `preview` does
 */
export async function previewShape(
  broker: BrokerClient,
  cluster: string,
  serverCount: number,
  preview: (admin: AdminOptions) => Promise<ClusterPlan | null>,
): Promise<ShapePreview> {
  try {
    return { plan: await preview({ broker }) };
  } catch (error) {
    if (!lacksServers(error)) throw error;
    const { installation = '' } = await broker.call('members', { query: {} });
    const { launcherDirectory } = getInstructions({ installation });
    if (launcherDirectory === undefined) throw error;
    if (serverCount > LOCAL_SERVERS_MAX) {
      const message = `this shape has ${serverCount} servers, and "undermoon up" adds hosts only for up to ${LOCAL_SERVERS_MAX}. For a larger cluster, start it with --shards and --replicas`;
      throw new AdminError('INSUFFICIENT_SERVERS', message, { cause: error });
    }
    const startHosts = (admin: AdminOptions): Promise<void> =>
      addMissingHosts(
        serverCount,
        () => preview(admin),
        () => askLauncher(launcherDirectory, `add ${cluster}`, admin.signal),
      );
    return { plan: null, startHosts };
  }
}

/** Adds up to `countMax` hosts while `preview` lacks servers. Any other rejection is left to the change itself. */
export async function addMissingHosts(
  countMax: number,
  preview: () => Promise<unknown>,
  addHost: () => Promise<unknown>,
): Promise<void> {
  for (let count = 0; count < countMax; count++) {
    if (!(await preview().then(() => false, lacksServers))) return;
    await addHost();
  }
}

function lacksServers(error: unknown): boolean {
  return error instanceof AdminError && error.code === 'INSUFFICIENT_SERVERS';
}
