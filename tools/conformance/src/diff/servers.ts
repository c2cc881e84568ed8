import type { Port } from './port.ts';
import { Side } from './side.ts';
import {
  startClusterPort,
  startClusterRedis,
  startStandalonePort,
  startPlainRedis,
} from '../targets.ts';

/** The servers of a run. */
export interface Servers {
  readonly ours: Side;
  readonly theirs: Side;
  stop(): Promise<void>;
}

/** Starts a proxy and the matching reference server. */
export async function startServers(port: Port, database = 0): Promise<Servers> {
  const targets = await Promise.all(
    port === 'standalone'
      ? [startStandalonePort(), startPlainRedis()]
      : [startClusterPort(), startClusterRedis()],
  );
  const [ours, theirs] = await Promise.all([
    Side.open(targets[0], database),
    Side.open(targets[1], database),
  ]);
  return {
    ours,
    theirs,
    async stop() {
      await Promise.all([ours.close(), theirs.close()]);
      await Promise.all(targets.map((target) => target.stop()));
    },
  };
}
