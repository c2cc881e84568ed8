import {
  createClusterAccess,
  findClusterProblems,
  Inspector,
  type AdminOptions,
  type Snapshot,
} from '@undermoon/admin';
import {
  BrokerClientError,
  createBrokerClient,
  type BrokerClient,
} from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { readLogTail } from './child.ts';
import type { CredentialFiles } from './credentials.ts';
import type { Engine } from './engine.ts';
import type { LocalProcess, LocalProxy } from './local-process.ts';
import type { ClientOptions } from './logins.ts';
import { waitUntilReady } from './readiness.ts';

/** Options of `LocalCluster.waitUntilHealthy`. */
export interface WaitOptions {
  /** Default: 60,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** A running cluster. Release it with `stop()` or `await using`. */
export interface LocalCluster extends AsyncDisposable {
  readonly name: ClusterName;
  /** The IP address that all processes listen on. */
  readonly host: string;
  /** `http://host:port`, or `https://host:port` with the `secure` option. */
  readonly brokerUrl: string;
  /** A client of the broker's HTTP API. `stop()` closes it. */
  readonly brokerClient: BrokerClient;
  /** The broker, credentials and CA, as the functions of `@undermoon/admin` take them. */
  readonly adminOptions: AdminOptions;
  /** The client password and the CA, as ioredis takes them in `redisOptions`. */
  readonly clientOptions: ClientOptions;
  /** The generated credentials and certificates, or `null` if there are none. */
  readonly credentialFiles: CredentialFiles | null;
  /** Holds the data and, in `logs/`, one log file per process. */
  readonly directory: string;
  readonly engine: Engine;
  readonly broker: LocalProcess;
  readonly coordinators: readonly LocalProcess[];
  /** All proxies, including the spare ones. */
  readonly proxies: readonly LocalProxy[];
  /** The broker, the coordinators, the proxies and the Redis servers. */
  readonly processes: readonly LocalProcess[];
  /** Asks the broker which proxies belong to the cluster now. Failover and scaling change that. */
  getMembers(): Promise<readonly LocalProxy[]>;
  /** Returns the addresses of the current members, as cluster clients such as ioredis take them. */
  getSeeds(): Promise<{ host: string; port: number }[]>;
  /** Queries the broker, every proxy and every Redis server. */
  snapshot(): Promise<Snapshot>;
  /**
   * Waits until every slot is served and every replica is in sync.
   * @throws LocalClusterError NOT_READY with the remaining problems, or INTERRUPTED
   */
  waitUntilHealthy(options?: WaitOptions): Promise<void>;
  /** Returns the last log lines of the broker, the coordinators and the proxies, for a failure report. */
  formatLogTails(): string;
  /** Stops all processes and waits for them to exit. Idempotent. */
  stop(): Promise<void>;
}

/** The members of a `LocalCluster` that the launcher provides. */
export type ClusterResources = Pick<
  LocalCluster,
  | 'name'
  | 'host'
  | 'brokerUrl'
  | 'adminOptions'
  | 'clientOptions'
  | 'credentialFiles'
  | 'directory'
  | 'engine'
  | 'broker'
  | 'coordinators'
  | 'proxies'
> & {
  /** Aborted when the processes are being stopped. */
  readonly stopSignal: AbortSignal;
  /** Stops the processes and frees the directory and the ports. */
  readonly release: () => Promise<void>;
};

/** Default time limit for starting a cluster, and for waiting until it is healthy. */
export const DEFAULT_TIMEOUT_MS = 60_000;

/** Wraps spawned processes in the public interface. */
export function createLocalCluster(resources: ClusterResources): LocalCluster {
  const { stopSignal, release, ...members } = resources;
  const { name, host, brokerUrl, adminOptions, broker, coordinators, proxies } = members;
  const access = createClusterAccess(adminOptions);
  const { token } = adminOptions;
  const brokerClient = createBrokerClient({ brokers: [brokerUrl], token, tls: access.tls });
  const inspector = new Inspector(brokerClient, access);
  const programs = [broker, ...coordinators, ...proxies];

  const getMembers = async (): Promise<readonly LocalProxy[]> => {
    const nodes = (await brokerClient.cluster(name))?.nodes ?? [];
    return proxies.filter(({ address }) => nodes.some((node) => node.proxyAddress === address));
  };
  const findProblems = async (): Promise<readonly string[]> => {
    try {
      return findClusterProblems(await inspector.snapshot(), name);
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      return [`cannot query the broker: ${error.message}`];
    }
  };
  let stopped: Promise<void> | undefined;
  const close = async (): Promise<void> => {
    try {
      await release();
    } finally {
      inspector.close();
      await brokerClient.close();
    }
  };
  const stop = (): Promise<void> => (stopped ??= close());

  return {
    ...members,
    brokerClient,
    processes: [...programs, ...proxies.flatMap(({ redis }) => redis)],
    getMembers,
    getSeeds: async () => (await getMembers()).map(({ port }) => ({ host, port })),
    snapshot: () => inspector.snapshot(),
    waitUntilHealthy: ({ timeoutMs = DEFAULT_TIMEOUT_MS, signal = stopSignal } = {}) =>
      waitUntilReady({
        check: findProblems,
        deadline: {
          at: Date.now() + timeoutMs,
          limitMs: timeoutMs,
          signal: AbortSignal.any([signal, stopSignal]),
        },
      }),
    formatLogTails: () =>
      programs.map((each) => `--- ${each.name}\n${readLogTail(each.logFile)}`).join('\n'),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
