import type { AdminOptions, Snapshot } from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import type { CredentialFiles } from './credentials.ts';
import type { Engine } from './engine.ts';
import type { LocalProcess, LocalProxy } from './local-process.ts';
import type { ClientOptions } from './logins.ts';
import type { ScaleTarget } from './shape.ts';

/** Options of the methods of `LocalCluster` that wait. */
export interface WaitOptions {
  /** Time limit for the whole call. Default: 60,000. */
  readonly timeoutMs?: number | undefined;
  /** Stops waiting. What has been started, such as a migration, continues. */
  readonly signal?: AbortSignal | undefined;
}

/** The address of a proxy's cluster port. */
export interface ClusterSeed {
  readonly host: string;
  readonly port: number;
}

/** Selects a host: by its index in `LocalCluster.proxies`, by its proxy, or by a key whose master it runs now. */
export type HostSelector = number | LocalProxy | { readonly key: string };

/**
 * A running cluster. Release it with `stop()` or `await using`.
 *
 * A _host_ is a proxy with its Redis servers. The _members_ are the hosts that belong to the cluster, as opposed
 * to spare ones.
 */
export interface LocalCluster extends AsyncDisposable {
  /** The name of the cluster at the broker. */
  readonly name: ClusterName;
  /**
   * The running members, for cluster clients: `new Cluster(cluster.seeds)` with ioredis. It follows the changes that
   * this object's methods make. After other changes, call `getMembers()` to refresh it.
   */
  readonly seeds: ClusterSeed[];
  /**
   * The URL of one member's standalone port, for clients without cluster support. It includes the password, if any.
   * If that host is killed or removed, the old URL stops working and this property returns that of another member.
   * @throws LocalClusterError INVALID_OPTION with `shards: 0`
   */
  readonly url: string;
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
  /** The Redis or Valkey server that is used. */
  readonly engine: Engine;
  /** The broker process. */
  readonly broker: LocalProcess;
  /** The coordinator processes. */
  readonly coordinators: readonly LocalProcess[];
  /** One proxy per host, including spare and killed ones. `scale()` appends those that it starts. */
  readonly proxies: readonly LocalProxy[];
  /** The broker, the coordinators, the proxies and the Redis servers. */
  readonly processes: readonly LocalProcess[];
  /** Asks the broker which proxies belong to the cluster now. Failover and scaling change that. */
  getMembers(): Promise<readonly LocalProxy[]>;
  /**
   * Kills a proxy and its Redis servers with SIGKILL, and resolves when the other hosts serve every slot again.
   * It first waits for the host's replicas, so writes that were acknowledged before the call survive. With
   * `recreateLostShards`, it waits for the witnesses instead, and the host's data is lost.
   *
   * Its shards lack a replica until `restartHost()` is called or a spare host has synced.
   * @param host Default: a host that runs a master, and if possible not the one behind `url`.
   * @returns The proxy of the killed host.
   * @throws LocalClusterError INVALID_ARGUMENT, INTERRUPTED, or NOT_READY on a timeout or if the host has the only
   * copy of its data
   */
  killHost(host?: HostSelector, options?: WaitOptions): Promise<LocalProxy>;
  /**
   * Starts a killed host again, on the same ports and with empty Redis servers. It rejoins the cluster, or becomes a
   * spare if it was replaced. Resolves when the cluster is healthy and the masters are balanced again, so
   * restart several killed hosts concurrently.
   * @throws LocalClusterError INVALID_ARGUMENT, CHILD_FAILED, NOT_READY or INTERRUPTED
   */
  restartHost(host: number | LocalProxy, options?: WaitOptions): Promise<void>;
  /**
   * Starts one more host on free ports, and registers it as a spare.
   * @param cluster The cluster that it is for. If that does not exist yet, the host is unassigned. Default: this one.
   * @throws LocalClusterError CHILD_FAILED, NOT_READY or INTERRUPTED
   */
  addHost(cluster?: string): Promise<LocalProxy>;
  /**
   * Changes the number of shards or replicas, and resolves when all slots have migrated and the cluster is healthy.
   * It starts more hosts if there are too few spare ones, also to replace killed members. Removed hosts keep running as spares.
   * @throws LocalClusterError INVALID_ARGUMENT (also for a cluster of chunks), BROKER, CHILD_FAILED, NOT_READY or INTERRUPTED
   */
  scale(target: ScaleTarget, options?: WaitOptions): Promise<void>;
  /** Queries the broker and every proxy. A proxy can take a second to notice a change of its Redis servers. */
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
