import { statSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { resolve } from 'node:path';
import { PROXY_SERVERS_MAX } from '@undermoon/broker-api/internal';

import {
  CLUSTER_DEFAULTS,
  DURABILITIES,
  parseClusterName,
  type ClusterName,
  type Durability,
} from '@undermoon/cluster-meta';
import { findUnknownOption } from '@undermoon/runtime';

import type { ProcessExit } from './child.ts';
import { LocalClusterError } from './errors.ts';
import type { LocalProcess, ProgramSettings } from './local-process.ts';
import { chooseServersPerProxy, countHosts, findShapeProblem, type Shape } from './shape.ts';

/** Settings for all processes of each kind. They override those of the preset. */
export interface ClusterSettings {
  readonly broker?: ProgramSettings;
  readonly coordinator?: ProgramSettings;
  readonly proxy?: ProgramSettings;
  readonly redis?: ProgramSettings;
}

/** Options of `startCluster`. */
export interface LocalClusterOptions {
  /** Cluster name. Default: `demo`. */
  readonly name?: string | undefined;
  /** Number of shards. 0 creates no cluster. Default: 2. */
  readonly shards?: number | undefined;
  /** Replicas per shard, from 0 to 2. Default: 1. */
  readonly replicas?: number | undefined;
  /** Redis servers of each proxy, from 1 to 64. Default: `replicas + 1`, or `shards` if that is less. */
  readonly serversPerProxy?: number | undefined;
  /**
   * Instead of the three options above, creates a cluster of chunks as undermoon 0.6 does. This is its number of Redis
   * servers, a multiple of 4.
   */
  readonly nodes?: number | undefined;
  /** When a write is acknowledged. Default: `replicated`. */
  readonly durability?: Durability | undefined;
  /** The setting `sharding`. With false, which needs `shards: 1`, database 0 behaves as on a single server. Default: true. */
  readonly sharding?: boolean | undefined;
  /** The setting `recreate_lost_shards`, which needs `replicas: 0` and free servers. Default: false. */
  readonly recreateLostShards?: boolean | undefined;
  /** Additional proxies with their Redis servers, which are assigned to the cluster as spares. Default: 0. */
  readonly spareProxies?: number | undefined;
  /**
   * `test` polls the broker more often, replaces failed servers at once, and does not move masters back after a failover.
   * `production` leaves the programs' own defaults in place. Default: `test`.
   */
  readonly preset?: 'test' | 'production' | undefined;
  /** Number of coordinators. Default: 1, or 2 with the `production` preset. */
  readonly coordinators?: number | undefined;
  /**
   * The IPv4 address of this machine that all processes listen on. Credentials are generated unless it is a loopback
   * address. Default: `127.0.0.1`.
   */
  readonly host?: string | undefined;
  /** Generates a CA, a certificate and credentials, and requires TLS on every connection. Default: false. */
  readonly secure?: boolean | undefined;
  /**
   * Port of the first proxy. The other proxies follow it; Redis servers start 1000 ports higher,
   * replica addresses 1800, standalone ports 2600, Sentinel ports 3000, reader ports 3400 and control ports 10,000.
   * Hosts that `scale()` starts use free ports. Default: free ports.
   */
  readonly port?: number | undefined;
  /** Port of the broker. The coordinators use the next ports. Default: free ports. */
  readonly brokerPort?: number | undefined;
  /** Opens a readiness port on every proxy. Default: false. */
  readonly readyPorts?: boolean | undefined;
  /** Serves Prometheus metrics on a free port of every proxy and the broker, as coordinators always do. Default: false. */
  readonly metricsPorts?: boolean | undefined;
  /** Settings of the programs and of Redis. */
  readonly settings?: ClusterSettings | undefined;
  /**
   * Modules that every Redis server loads, including those of hosts that are added later. Each is the path of its file,
   * or an array of the path and the module's arguments. Default: none.
   */
  readonly modules?: readonly (string | readonly string[])[] | undefined;
  /**
   * Directory for data and logs. Without `keepData`, it is emptied at the start. It is kept afterwards.
   * Default: a temporary directory, which `stop()` removes.
   */
  readonly directory?: string | undefined;
  /**
   * Keeps the keys, settings, users, credentials and ports in `directory`, and resumes from them at the next start, which
   * needs the same shape and address options. Every write is synced to disk. Default: false.
   */
  readonly keepData?: boolean | undefined;
  /** Path of the Redis or Valkey server. Default: `UNDERMOON_ENGINE`, the first one in `PATH`, or the bundled Valkey. */
  readonly engine?: string | undefined;
  /** Environment of the processes, from which `UNDERMOON_*` variables are removed. Default: `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
  /** Writes, reads and deletes 1,000 keys through a cluster client before resolving. Default: false. */
  readonly smokeTest?: boolean | undefined;
  /**
   * Time limit for the start. Default: none. The start then fails after a minute without progress, not counting the
   * time for which a busy Linux machine gave its processes no CPU.
   */
  readonly timeoutMs?: number | undefined;
  /** Aborts the start and stops what was started. It has no effect on a running cluster. */
  readonly signal?: AbortSignal | undefined;
  /** Kills all processes with SIGKILL at any time, including during a graceful stop. */
  readonly forceSignal?: AbortSignal | undefined;
  /** Called when a step of the start begins. */
  readonly onProgress?: ((message: string) => void) | undefined;
  /** Called when `directory` has leftovers of a run that was killed, its certificate was renewed, or a resumed cluster is not healthy. */
  readonly onWarning?: ((message: string) => void) | undefined;
  /** Called when a process exits after the start and before `stop()`, for whatever reason. */
  readonly onExit?: ((process: LocalProcess, exit: ProcessExit) => void) | undefined;
}

const TEST_COORDINATOR_SETTINGS: ProgramSettings = { tick_ms: 250, balance_roles: false };

/** Returns the caller's settings on top of those of the preset. */
export function resolveSettings(options: LocalClusterOptions): ClusterSettings {
  const { preset, keepData, directory } = options;
  let { settings = {} } = options;
  if (keepData) {
    if (directory === undefined) throw invalid('directory', 'a path with options.keepData', null);
    settings = {
      ...settings,
      // Without the RDB preamble, another server or version can load the files.
      redis: {
        appendonly: true,
        appendfsync: 'always',
        'aof-use-rdb-preamble': false,
        ...settings.redis,
      },
    };
  }
  if (preset === 'production') return settings;
  return {
    ...settings,
    broker: { replacement_delay_ms: 0, ...settings.broker },
    coordinator: { ...TEST_COORDINATOR_SETTINGS, ...settings.coordinator },
  };
}

/**
 * Returns the absolute path and the arguments of each module. The servers run in other directories than the caller.
 * @throws LocalClusterError INVALID_OPTION
 */
export function resolveModules({ modules = [] }: LocalClusterOptions): string[][] {
  if (typeof modules === 'string') throw invalid('modules', 'an array', modules);
  return modules.map((module) => {
    const [file = '', ...args] = [module].flat();
    if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true)
      throw invalid('modules', 'the path of an existing file', file);
    return [resolve(file), ...args];
  });
}

/** The validated options that determine which processes run, and on which ports. */
export interface Topology {
  readonly name: ClusterName;
  readonly shape: Shape;
  /** The number of proxies in the cluster. 0 means that none is created. */
  readonly memberCount: number;
  readonly serversPerProxy: number;
  readonly recreateLostShards: boolean;
  readonly spareProxies: number;
  readonly coordinators: number;
  readonly host: string;
  readonly port: number | null;
  readonly brokerPort: number | null;
  readonly readyPorts: boolean;
  readonly metricsPorts: boolean;
}

const OPTION_NAMES: Readonly<Record<keyof LocalClusterOptions, true>> = {
  name: true,
  shards: true,
  replicas: true,
  serversPerProxy: true,
  nodes: true,
  durability: true,
  sharding: true,
  recreateLostShards: true,
  spareProxies: true,
  preset: true,
  coordinators: true,
  host: true,
  secure: true,
  port: true,
  brokerPort: true,
  readyPorts: true,
  metricsPorts: true,
  settings: true,
  modules: true,
  directory: true,
  keepData: true,
  engine: true,
  env: true,
  smokeTest: true,
  timeoutMs: true,
  signal: true,
  forceSignal: true,
  onProgress: true,
  onWarning: true,
  onExit: true,
};
const PROGRAM_KINDS: Readonly<Record<keyof ClusterSettings, true>> = {
  broker: true,
  coordinator: true,
  proxy: true,
  redis: true,
};

/**
 * Validates the options and fills in the defaults of the topology.
 * @throws LocalClusterError INVALID_OPTION
 */
export function parseTopology(options: LocalClusterOptions): Topology {
  rejectUnknownOptions(options, OPTION_NAMES);
  rejectUnknownOptions(options.settings ?? {}, PROGRAM_KINDS, 'settings');
  const { preset = 'test' } = options;
  if (!['test', 'production'].includes(preset))
    throw invalid('preset', '"test" or "production"', preset);
  const coordinators = options.coordinators ?? (preset === 'test' ? 1 : 2);
  const { spareProxies = 0, port, brokerPort, timeoutMs } = options;
  const name = parseClusterName(options.name ?? 'demo');
  if (name === null) {
    throw invalid('name', '1 to 31 characters from A-Z a-z 0-9 @ - _', options.name);
  }
  const shape = parseShape(options);
  const { recreateLostShards = false } = options;
  if (recreateLostShards && options.replicas !== 0)
    throw invalid(
      'replicas',
      '0 with options.recreateLostShards',
      options.replicas ?? CLUSTER_DEFAULTS.replicas,
    );
  const { serversPerProxy = chooseServersPerProxy(shape) } = options;
  checkIntegers({ serversPerProxy }, 1);
  if (serversPerProxy > PROXY_SERVERS_MAX) {
    throw invalid('serversPerProxy', `at most ${PROXY_SERVERS_MAX}`, serversPerProxy);
  }
  const memberCount = countHosts(shape, serversPerProxy);
  const { host = '127.0.0.1' } = options;
  if (!isIPv4(host) || host === '0.0.0.0') {
    throw invalid(
      'host',
      'one IPv4 address of this machine, which clients are redirected to',
      host,
    );
  }
  checkIntegers({ spareProxies, coordinators }, 0);
  checkIntegers({ port, brokerPort, timeoutMs }, 1);
  if (memberCount > 0 && coordinators === 0) {
    throw invalid('coordinators', 'at least 1, to configure the proxies of the cluster', 0);
  }
  return {
    name,
    shape,
    memberCount,
    serversPerProxy,
    recreateLostShards,
    spareProxies,
    coordinators,
    host,
    port: port ?? null,
    brokerPort: brokerPort ?? null,
    readyPorts: options.readyPorts ?? false,
    metricsPorts: options.metricsPorts ?? false,
  };
}

function parseShape(options: LocalClusterOptions): Shape {
  const { durability, nodes, shards = 2, replicas = CLUSTER_DEFAULTS.replicas } = options;
  if (durability !== undefined && !DURABILITIES.includes(durability))
    throw invalid('durability', DURABILITIES.join(', '), durability);
  const other = (['shards', 'replicas', 'serversPerProxy'] as const).find(
    (name) => options[name] !== undefined,
  );
  if (nodes !== undefined && other !== undefined) {
    const message = `options.nodes creates a cluster of chunks, and cannot be combined with options.${other}`;
    throw new LocalClusterError('INVALID_OPTION', message);
  }
  const shape = nodes === undefined ? { shards, replicas } : { nodes };
  const problem = findShapeProblem(shape, 0);
  if (problem === null) return shape;
  throw new LocalClusterError('INVALID_OPTION', `options.${problem}`);
}

/** @throws LocalClusterError INVALID_OPTION if `given` has a property that `allowed` does not */
export function rejectUnknownOptions(given: object, allowed: object, path?: string): void {
  const message = findUnknownOption(given, Object.keys(allowed), path);
  if (message !== null) throw new LocalClusterError('INVALID_OPTION', message);
}

function checkIntegers(values: Readonly<Record<string, number | undefined>>, min: number): void {
  for (const [name, value] of Object.entries(values)) {
    if (value === undefined || (Number.isInteger(value) && value >= min)) continue;
    throw invalid(name, `an integer of at least ${min}`, value);
  }
}

function invalid(option: string, expected: string, value: unknown): LocalClusterError {
  const message = `options.${option}: expected ${expected}, got ${JSON.stringify(value)}`;
  return new LocalClusterError('INVALID_OPTION', message);
}
