import { formatShape } from '@undermoon/broker-api/internal';
import type { LocalCluster, LocalProcess } from '@undermoon/local-cluster';
import { quoteForShell } from '@undermoon/runtime';

import { findClientProgram } from './client-programs.ts';
import { formatConnectInfo, type ConnectInfo } from './connect-info.ts';

const ALIAS_HINT = 'To paste the commands that other messages and the docs suggest, first run:';

/** A listening process. */
export interface ReadyProcess {
  readonly address: string;
  readonly pid: number;
  /** Where it serves Prometheus metrics. Absent for a Redis server. */
  readonly metricsAddress?: string;
}

/** The absolute paths of `--backup`. */
export interface BackupInfo {
  readonly location: string;
  /** The archive of the previous start, if there was one. */
  readonly previous: string | null;
  readonly keyFile: string;
}

/** The first object that `--json` prints. Its fields are a public interface. */
export interface ReadyInfo {
  readonly event: 'ready';
  /** The broker's URL. */
  readonly broker: string;
  readonly brokerPid: number;
  readonly brokerMetricsAddress: string | null;
  readonly cluster: string;
  /** `chunks` with `--nodes`. */
  readonly layout: 'shards' | 'chunks';
  readonly shards: number;
  /** Replicas per shard. */
  readonly replicas: number;
  readonly coordinators: readonly ReadyProcess[];
  readonly proxies: readonly (ReadyProcess & {
    /** The address that clients use for replica reads. */
    readonly replicaAddress: string;
    /** The address for clients without cluster support. */
    readonly standaloneAddress: string | null;
    /** The Sentinel port, which does not take the data's password. */
    readonly sentinelAddress: string | null;
    /** The read-only address that reads from replicas. */
    readonly readerAddress: string | null;
    readonly host: string;
    readonly redis: readonly ReadyProcess[];
  })[];
  /** `null` if the cluster needs no credentials. */
  readonly connect: ConnectInfo | null;
  readonly backup: BackupInfo | null;
  /** With `--standby`, the absolute path or the URL of the archive. */
  readonly standbyOf?: string;
  readonly engine: string;
  readonly engineFile: string;
  readonly dir: string;
  /** True with `--keep`. */
  readonly keepsData: boolean;
  /** False if a resumed cluster needs a repair. */
  readonly isHealthy: boolean;
  readonly pid: number;
  readonly startedInMs: number;
}

/** Asks the broker for the shape, because a resumed cluster may have been scaled or deleted. */
export async function fetchShape({
  brokerClient,
  name,
}: LocalCluster): Promise<Pick<ReadyInfo, 'layout' | 'shards' | 'replicas'>> {
  if ((await brokerClient.cluster(name)) === null)
    return { layout: 'shards', shards: 0, replicas: 0 };
  const { shape, nodeNumber } = await brokerClient.clusterInfo(name);
  const { shards = nodeNumber / 2, replicas = 1 } = shape ?? {};
  return { layout: shape ? 'shards' : 'chunks', shards, replicas };
}

/** Describes a cluster that has started. */
export function createReadyInfo(
  cluster: LocalCluster,
  shape: Pick<ReadyInfo, 'layout' | 'shards' | 'replicas' | 'keepsData' | 'isHealthy'>,
  connect: ConnectInfo | null,
  backup: BackupInfo | null,
  startedInMs: number,
): ReadyInfo {
  return {
    event: 'ready',
    broker: cluster.brokerUrl,
    brokerPid: cluster.broker.pid,
    brokerMetricsAddress: cluster.broker.metricsAddress,
    cluster: cluster.name,
    ...shape,
    coordinators: cluster.coordinators.map(describeProcess),
    proxies: cluster.proxies.map((proxy) => ({
      ...describeProcess(proxy),
      replicaAddress: proxy.replicaAddress,
      standaloneAddress: proxy.standaloneAddress,
      sentinelAddress: proxy.sentinelAddress,
      readerAddress: proxy.readerAddress,
      host: proxy.host,
      redis: proxy.redis.map(describeProcess),
    })),
    connect,
    backup,
    engine: `${cluster.engine.version} (${cluster.engine.file})`,
    engineFile: cluster.engine.file,
    dir: cluster.directory,
    pid: process.pid,
    startedInMs,
  };
}

function describeProcess({ address, pid, metricsAddress }: LocalProcess): ReadyProcess {
  return { address, pid, ...(metricsAddress !== null && { metricsAddress }) };
}

/** Formats the message shown when the cluster is ready. `self` is the command that runs this CLI, or `null` to suggest nothing. */
export function formatReadyMessage(
  info: ReadyInfo,
  members: readonly string[],
  self: string | null,
): string {
  const [seed] = members;
  if (seed === undefined) return `The broker is ready at ${info.broker}. Press Ctrl-C to stop.`;
  const spares = info.proxies
    .map(({ address }) => address)
    .filter((address) => !members.includes(address));
  const scheme = (info.connect?.caFile ?? null) === null ? 'redis' : 'rediss';
  // Not the seed's, so that its clients stay connected during the suggested failover.
  const survivor = info.proxies.find(({ address }) => address === (members[1] ?? seed));
  const sentinels = info.proxies.flatMap(({ address, sentinelAddress }) =>
    members.includes(address) ? sentinelAddress : [],
  );
  const tokenFile = info.connect?.brokerTokenFile;
  const login =
    tokenFile === undefined ? 'open it in a browser' : `log in with the token in ${tokenFile}`;
  const lines = [
    `Cluster ${info.cluster} is ${info.isHealthy ? 'ready' : 'running, but not healthy'} (started in ${(info.startedInMs / 1000).toFixed(1)} s).`,
    '',
    `  cluster       ${scheme}://${seed} (for cluster clients)`,
    `  standalone    ${scheme}://${survivor?.standaloneAddress} (for all other clients)`,
    `  reader        ${scheme}://${survivor?.readerAddress} (read-only, from replicas)`,
    `  sentinels     ${sentinels.slice(0, 3).join(' ')} (master name: ${info.cluster}, no password)`,
    `  shape         ${formatShape(info)}`,
    `  proxies       ${members.join(' ')}`,
    ...(spares.length === 0 ? [] : [`  spare         ${spares.join(' ')}`]),
    `  broker        ${info.broker}`,
    `  console       ${info.broker}/ (${login})`,
    `  coordinators  ${info.coordinators.map(({ address }) => address).join(' ')}`,
    `  metrics       ${info.broker}/api/v3/prometheus/targets (service discovery for Prometheus)`,
    `  servers       ${info.engine}`,
    `  directory     ${info.dir} (logs in logs/, ${info.keepsData ? 'the same command resumes it' : 'emptied on the next start; see --keep'})`,
    ...(self === null ? [] : formatNextSteps(info, seed, self)),
  ];
  return lines.join('\n');
}

function formatNextSteps(info: ReadyInfo, seed: string, self: string): string[] {
  if (info.standbyOf !== undefined) return formatStandbySteps(info, self);
  const [host, port] = seed.split(':');
  const target = host === '127.0.0.1' ? `-p ${port}` : `-h ${host} -p ${port}`;
  // redis-benchmark rejects a cluster with one master, which is on the seed.
  const benchmarkTarget = info.shards === 1 ? target : `--cluster ${target}`;
  const suggest = (tool: 'cli' | 'benchmark', args: string): string[] => {
    const program = findClientProgram(tool, info.engineFile);
    return program === null ? [] : [`  ${program} ${args}`];
  };
  return [
    '',
    ...(info.connect === null
      ? [
          'Try:',
          ...suggest('cli', `-c ${target} set greeting hello`),
          ...suggest('benchmark', `${benchmarkTarget} -t get,set -n 200000 -c 50 -P 16 -q`),
          `  ${self} status --broker ${info.broker}`,
        ]
      : [...formatConnectInfo(info.connect), 'Try:', `  . ${quoteForShell(info.connect.envFile)}`]),
    ...formatExperiments(info, seed, self),
    ...formatBackupHints(info, self),
    ...(self === 'undermoon' ? [] : [ALIAS_HINT, formatAlias(self), '']),
    'Press Ctrl-C to stop.',
  ];
}

function formatStandbySteps(
  { standbyOf, cluster, broker, connect }: ReadyInfo,
  self: string,
): string[] {
  return [
    '',
    `It is a standby of ${standbyOf}, and serves no clients yet. Watch its lag, stop the primary, and promote it:`,
    ...(connect === null ? [] : [`  . ${quoteForShell(connect.envFile)}`]),
    `  ${self} status --broker ${broker}`,
    `  ${self} standby promote ${cluster} --force --broker ${broker}`,
    '',
    'Press Ctrl-C to stop.',
  ];
}

/** An alias also runs outside the project, where npx would fetch whatever has that name in the registry. */
function formatAlias(self: string): string {
  return `  alias undermoon=${quoteForShell(self.replace(/^npx /, 'npx --no-install '))}`;
}

// No command has a trailing comment, which zsh would take for arguments.
function formatExperiments(info: ReadyInfo, seed: string, self: string): string[] {
  const { shards, replicas } = info;
  // A cluster of one shard may have sharding turned off.
  const addsShard = replicas > 0 && shards > 1;
  const change = addsShard ? `--shards ${shards + 1}` : `--replicas ${replicas === 1 ? 2 : 1}`;
  const scale = `  ${self} cluster scale ${info.cluster} ${change} --broker ${info.broker}`;
  const victim = info.proxies.find(({ address }) => address === seed);
  if (info.replicas === 0 || victim === undefined) return [scale, ''];
  return [
    ...(info.layout === 'shards' ? [scale] : [`  ${self} top --broker ${info.broker}`]),
    '',
    'Kill a proxy and its Redis servers, watch the failover, and then bring them back:',
    `  kill -9 ${[victim, ...victim.redis].map(({ pid }) => pid).join(' ')}`,
    `  ${self} local start --dir ${quoteForShell(info.dir)}`,
    '',
  ];
}

function formatBackupHints(info: ReadyInfo, self: string): string[] {
  if (info.backup === null) return [];
  const { location, previous, keyFile } = info.backup;
  const format = (command: string, archive: string): string =>
    `  ${self} backup ${command} ${quoteForShell(archive)}`;
  return [
    'The cluster is being backed up. Set "greeting", delete it a few seconds later, and find the command that restores it:',
    info.connect === null
      ? `  export UNDERMOON_BROKER=${info.broker}`
      : `  . ${quoteForShell(info.connect.envFile)}`,
    `  export UNDERMOON_BACKUP_KEY_FILE=${quoteForShell(keyFile)} UNDERMOON_ENGINE=${quoteForShell(info.engineFile)}`,
    format('list', location),
    `${format('log', location)} --command del --key greeting`,
    ...(previous === null
      ? []
      : [
          'To restore the data of the previous start:',
          `${format('restore', previous)} ${info.cluster} --on-conflict skip`,
        ]),
    '',
  ];
}
