import type { Port } from './port.ts';
import { type Shape, startShapedCluster } from '../shaped-cluster.ts';
import { Side } from './side.ts';
import {
  startClusterPort,
  startClusterRedis,
  startStandalonePort,
  startPlainRedis,
} from '../targets.ts';
import { TENANT_OPTIONS, type User } from './users.ts';

/** The setup of both sides. */
export interface ServerOptions {
  readonly port: Port;
  /** The database that all connections select. Default: 0. */
  readonly database?: number;
  /** A tenant needs the standalone port. Default: 'default'. */
  readonly user?: User;
  /** Sends every command through the proxy's slow path. Default: `false`. */
  readonly forcesSlowPath?: boolean;
  /** Tests a complete cluster, which has no tenant and no forced slow path. Default: proxies in this process. */
  readonly shape?: Shape | undefined;
}

/** The servers of a run. */
export interface Servers {
  readonly ours: Side;
  readonly theirs: Side;
  stop(): Promise<void>;
}

/** Starts a proxy and the matching reference server. */
export async function startServers(options: ServerOptions): Promise<Servers> {
  const { port, database = 0, user = 'default', forcesSlowPath, shape } = options;
  const proxyOptions = { ...(user === 'tenant' ? TENANT_OPTIONS : {}), forcesSlowPath };
  const [startPort, startRedis] =
    port === 'standalone'
      ? [startStandalonePort, startPlainRedis]
      : [startClusterPort, startClusterRedis];
  const targets = await Promise.all([
    shape === undefined ? startPort(proxyOptions) : startShapedCluster(shape, port),
    startRedis(),
  ]);
  const [ours, theirs] = await Promise.all([
    Side.open(targets[0], database, user),
    Side.open(targets[1], database, user),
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
