import type { Port } from './port.ts';
import { Side } from './side.ts';
import {
  startClusterPort,
  startClusterRedis,
  startStandalonePort,
  startPlainRedis,
  type Target,
} from '../targets.ts';

/** The servers of a run. */
export interface Servers {
  readonly ours: Side;
  readonly theirs: Side;
  stop(): Promise<void>;
}

/** Starts a proxy and the matching reference server. */
export async function startServers(port: Port): Promise<Servers> {
  const targets = await Promise.all(
    port === 'standalone'
      ? [startStandalonePort(), startPlainRedis()]
      : [startClusterPort(), startClusterRedis()],
  );
  const [ours, theirs] = await Promise.all([openSide(targets[0]), openSide(targets[1])]);
  return {
    ours,
    theirs,
    async stop() {
      await Promise.all([ours.close(), theirs.close()]);
      await Promise.all(targets.map((target) => target.stop()));
    },
  };
}

function openSide(target: Target): Promise<Side> {
  return Side.open(target.address, target.redisAddresses);
}
