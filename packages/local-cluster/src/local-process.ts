import type { ProcessExit, ProcessKind } from './child.ts';

/**
 * Settings of one program, by the names in its configuration file: `{ tick_ms: 100 }` for a
 * coordinator, `{ 'maxmemory-policy': 'allkeys-lru' }` for Redis.
 */
export type ProgramSettings = Readonly<Record<string, string | number | boolean>>;

/** Options of `LocalProcess.start` and `restart`. */
export interface ProcessStartOptions {
  /** Overrides the cluster's settings for this start only. */
  readonly settings?: ProgramSettings;
  /**
   * Lets a Redis server load the files it wrote before. Default: the cluster's `keepData`.
   * The broker always keeps its metadata.
   */
  readonly keepData?: boolean;
}

/** One process of a local cluster. The object and its address stay the same across restarts. */
export interface LocalProcess {
  readonly kind: ProcessKind;
  /** Unique within the cluster, such as `proxy-7001`. */
  readonly name: string;
  /** `host:port`. */
  readonly address: string;
  readonly port: number;
  /**
   * Where it serves `/metrics`. For a coordinator this is always `address`, which also serves `/health`. Otherwise
   * `null` without the `metricsPorts` option, and for a Redis server.
   */
  readonly metricsAddress: string | null;
  /** The process ID of the latest start. */
  readonly pid: number;
  /** True until the process has exited, including while it is paused. */
  readonly isRunning: boolean;
  /** Resolves when the process of the latest start exits. */
  readonly exited: Promise<ProcessExit>;
  readonly logFile: string;
  /** Returns everything that the process has logged, across restarts. */
  readLog(): string;
  /** Sends a signal (default: SIGKILL) at once and waits for the process to exit. */
  kill(signal?: NodeJS.Signals): Promise<ProcessExit>;
  /** Freezes the process with SIGSTOP. Its connections stay open. */
  pause(): void;
  /** Continues a paused process. */
  resume(): void;
  /**
   * Starts the process if it is not running, and waits until it accepts connections.
   * @throws LocalClusterError CHILD_FAILED, NOT_READY, or INTERRUPTED if the cluster was stopped
   */
  start(options?: ProcessStartOptions): Promise<void>;
  /** Kills the process with SIGKILL and starts it again. Throws as `start` does. */
  restart(options?: ProcessStartOptions): Promise<void>;
}

/** A proxy process and the Redis servers that it manages. */
export interface LocalProxy extends LocalProcess {
  /** The failure domain that is registered with the broker, such as `host-1`. */
  readonly host: string;
  /** The address under which cluster clients see this proxy as a replica. */
  readonly replicaAddress: string;
  /** The address for clients without cluster support. */
  readonly standaloneAddress: string;
  /** The Sentinel port, which does not take the data's password. */
  readonly sentinelAddress: string;
  /** The read-only address that reads from replicas. */
  readonly readerAddress: string;
  /** `null` without the `readyPorts` option. */
  readonly readyAddress: string | null;
  readonly redis: readonly [LocalProcess, ...LocalProcess[]];
}
