import path from 'node:path';

import { askLauncher, toClusterName, type LauncherRequest } from '@undermoon/admin/internal';

import { HOST_PORTS } from '@undermoon/cluster-meta';
import {
  getOwnCommand,
  readInteger,
  usage,
  type Command,
  type Invocation,
} from '../command-line.ts';
import { hasColor, printText } from '../output/print.ts';
import type { UpRequest } from '../up/run-up.ts';
import { parseServerArguments } from '../up/server-arguments.ts';
import {
  DURABILITY_FLAG,
  NO_SHARDING_FLAG,
  NODES_FLAG,
  readDurability,
  readRecreateFlag,
  readShapeFlags,
  RECREATE_FLAG,
} from './shape-flags.ts';

const DEFAULTS = {
  shards: 3,
  spare: 1,
  failureTimeout: 5,
  replacementDelay: 60,
  port: 7001,
  brokerPort: HOST_PORTS.broker,
  dir: './.undermoon',
} as const;
/** These leave the first site its own. */
const STANDBY_DEFAULTS = { port: 7201, brokerPort: 7899, dir: './.undermoon-standby' } as const;
/** The tour needs two hosts to scale out, and one to replace the killed host. */
const TOUR_SPARE = 3;
const LIMITS = { shards: 200, nodes: 400 };
const DELAY_SECONDS_MAX = 86_400;
const SPARE_MAX = 50;
const PORT_MAX = 65_535;

const UP_COMMAND: Command = {
  name: 'up',
  args: [],
  rest: 'redis-settings',
  summary: 'Run a local cluster with real Redis servers until you press Ctrl-C.',
  flags: [
    { name: 'shards', value: 'number', doc: `Number of shards (default: ${DEFAULTS.shards})` },
    { name: 'replicas', value: 'number', doc: 'Replicas per shard: 0, 1 or 2 (default: 1)' },
    {
      name: 'spare',
      value: 'hosts',
      doc: `Number of spare hosts, each a proxy with its Redis servers; with --nodes, pairs of hosts (default: ${DEFAULTS.spare})`,
    },
    {
      name: 'failure-timeout',
      isAdvanced: true,
      value: 'seconds',
      doc: `Time for which a host may be silent before it is failed over (default: ${DEFAULTS.failureTimeout})`,
    },
    {
      name: 'replacement-delay',
      isAdvanced: true,
      value: 'seconds',
      doc: `Time for which a failed server keeps its place before a spare replaces it (default: ${DEFAULTS.replacementDelay}; 0 with --tour)`,
    },
    NO_SHARDING_FLAG,
    { ...DURABILITY_FLAG, isAdvanced: true },
    { ...RECREATE_FLAG, isAdvanced: true },
    NODES_FLAG,
    { name: 'cluster', value: 'name', doc: 'Cluster name (default: demo)' },
    {
      name: 'secure',
      doc: 'Generate a CA and credentials, and require TLS on every connection',
    },
    {
      name: 'host',
      value: 'ip',
      doc: 'IPv4 address to listen on. Credentials are generated unless it is a loopback address (default: 127.0.0.1)',
    },
    {
      name: 'port',
      value: 'port',
      doc: `Port of the first proxy. The others follow; Redis servers start at +1000, replica ports at +1800, standalone +2600, Sentinel +3000, reader +3400, control +10000 (default: ${DEFAULTS.port})`,
    },
    {
      name: 'broker-port',
      value: 'port',
      doc: `Port of the broker. The coordinators use the next two unassigned ports (default: ${DEFAULTS.brokerPort})`,
    },
    {
      name: 'dir',
      value: 'path',
      doc: `Directory for data and logs; emptied without --keep (default: ${DEFAULTS.dir})`,
    },
    {
      name: 'keep',
      doc: 'Keep keys, settings and users in --dir, and resume from there',
    },
    {
      name: 'engine',
      value: 'path',
      doc: 'Server binary (default: $UNDERMOON_ENGINE, PATH, the bundled Valkey)',
    },
    {
      name: 'backup',
      value: 'path',
      doc: 'Back up continuously to a new archive in this directory',
    },
    {
      name: 'standby',
      value: 'archive',
      doc: `Run a second site, as a standby of this archive from --backup. The defaults are then --port ${STANDBY_DEFAULTS.port}, --broker-port ${STANDBY_DEFAULTS.brokerPort} and --dir ${STANDBY_DEFAULTS.dir}`,
    },
    {
      name: 'tour',
      doc: `Run a demo under client load: scale out, kill a host, scale in. Exits with code 0 if clients saw no errors or lost writes (--spare defaults to ${TOUR_SPARE})`,
    },
    { name: 'json', doc: 'Print one JSON object when ready, then one JSON event per line' },
    { name: 'quiet', doc: 'Print only errors and the ready line' },
  ],
  examples: [
    'undermoon up',
    'undermoon up --shards 5 --replicas 2 --spare 0',
    'undermoon up --keep',
    'undermoon up --tour',
    'undermoon up -- --loadmodule ./libjson.so --maxmemory 100mb',
    'undermoon up --json --port 21001 --broker-port 21999 --dir /tmp/demo',
  ],
  run: async (invocation) => {
    // Loaded lazily, so that other commands do not pay for the cluster client.
    const { createReporter } = await import('../up/reporter.ts');
    const { runUp } = await import('../up/run-up.ts');
    const { stdout, stderr } = process;
    const self = getOwnCommand(invocation);
    const reporter = createReporter({
      json: invocation.has('json'),
      quiet: invocation.has('quiet'),
      stdout,
      stderr,
      // The tour ends before anyone could try the suggested commands.
      self: invocation.has('tour') ? null : self,
      hasColor: hasColor(invocation.env),
    });
    return runUp(readUpRequest(invocation, self), reporter);
  },
};

/** `undermoon up`, and the commands that control it while it runs. */
export const UP_COMMANDS: readonly Command[] = [
  UP_COMMAND,
  createLocalCommand('start', {
    summary: 'Bring back the processes of "undermoon up" that have exited.',
    details:
      'Without --keep, Redis servers start empty and sync from the other hosts. The command waits until the cluster is healthy.',
  }),
  createLocalCommand('add', {
    summary: 'Add a spare host to the running "undermoon up".',
    details: '"undermoon cluster scale" and "create" add the hosts that they need themselves.',
    flags: [
      {
        name: 'cluster',
        value: 'name',
        doc: 'Cluster that may use the spare (default: that of "undermoon up")',
      },
    ],
  }),
];

function createLocalCommand(
  request: LauncherRequest,
  help: Pick<Command, 'summary' | 'details'> & Partial<Pick<Command, 'flags'>>,
): Command {
  const doc = `Directory of "undermoon up" (default: ${DEFAULTS.dir})`;
  return {
    name: `local ${request}`,
    args: [],
    ...help,
    flags: [...(help.flags ?? []), { name: 'dir', value: 'path', doc }],
    examples: [`undermoon local ${request}`],
    run: async (invocation) => {
      const cluster = request === 'add' ? invocation.text('cluster') : null;
      const full: LauncherRequest = cluster === null ? request : `add ${toClusterName(cluster)}`;
      printText(await askLauncher(readDirectory(invocation), full));
      return 0;
    },
  };
}

function readDirectory(invocation: Invocation): string {
  return path.resolve(invocation.text('dir') ?? DEFAULTS.dir);
}

function readUpRequest(invocation: Invocation, self: string): UpRequest {
  const isTour = invocation.has('tour');
  const port = (flag: string, otherwise: number): number =>
    readInteger(invocation, flag, { min: 1, max: PORT_MAX, otherwise });
  const {
    nodes,
    shards = DEFAULTS.shards,
    replicas,
    sharding,
  } = readShapeFlags(invocation, LIMITS);
  if (isTour && replicas === 0) throw usage('--tour kills a host, so it needs --replicas 1 or 2');
  if (isTour && sharding === false) throw usage('--tour adds a shard, so it needs sharding');
  if (isTour && nodes !== undefined) {
    throw usage(
      '--tour scales the cluster, but --nodes creates chunks, which need "undermoon cluster convert" first. Pass --shards instead',
    );
  }
  if (invocation.has('keep') && (isTour || invocation.has('backup')))
    throw usage('--keep cannot be combined with --tour or --backup, which need a new cluster');
  const standbyLocation = invocation.text('standby');
  if (standbyLocation !== null && (isTour || invocation.has('keep') || invocation.has('backup')))
    throw usage('--standby cannot be combined with --tour, --keep or --backup');
  const site = standbyLocation === null ? DEFAULTS : STANDBY_DEFAULTS;
  const hostsPerSpare = nodes === undefined ? 1 : 2;
  const spares = readInteger(invocation, 'spare', {
    min: 0,
    max: SPARE_MAX,
    otherwise: isTour ? TOUR_SPARE : DEFAULTS.spare,
  });
  const { settings: redis, modules } = parseServerArguments(
    invocation.args,
    invocation.has('keep'),
  );
  const options = {
    name: invocation.text('cluster') ?? undefined,
    ...(nodes === undefined ? { shards, replicas, sharding } : { nodes }),
    durability: readDurability(invocation),
    recreateLostShards: readRecreateFlag(invocation, replicas),
    spareProxies: hostsPerSpare * spares,
    settings: { ...readSettings(invocation, isTour), redis },
    modules,
    host: invocation.text('host') ?? undefined,
    secure: invocation.has('secure'),
    port: port('port', site.port),
    brokerPort: port('broker-port', site.brokerPort),
    directory: invocation.text('dir') ?? site.dir,
    keepData: invocation.has('keep'),
    engine: invocation.text('engine') ?? undefined,
    env: invocation.env,
  };
  const backupDirectory = readBackupDirectory(invocation, options.directory);
  return { options, isTour, backupDirectory, standbyLocation, self };
}

function readBackupDirectory(invocation: Invocation, runDirectory: string): string | null {
  const directory = invocation.text('backup');
  if (directory === null) return null;
  if (/^\w+:\//.test(directory))
    throw usage('--backup: expected a directory. For S3, use "undermoon backup init" and "run"');
  if (path.relative(runDirectory, directory).split(path.sep)[0] === '..') return directory;
  throw usage(`--backup: choose a directory outside ${runDirectory}, which every start empties`);
}

function readSettings(invocation: Invocation, isTour: boolean): UpRequest['options']['settings'] {
  const readMs = (name: string, min: number, otherwise: number): number =>
    1000 * readInteger(invocation, name, { min, max: DELAY_SECONDS_MAX, otherwise });
  const coordinator = { failure_timeout_ms: readMs('failure-timeout', 1, DEFAULTS.failureTimeout) };
  const delayMs = readMs('replacement-delay', 0, isTour ? 0 : DEFAULTS.replacementDelay);
  const installation = `up:${readDirectory(invocation)}`;
  return { coordinator, broker: { ...coordinator, replacement_delay_ms: delayMs, installation } };
}
