import type { Command, Flag } from '../command-line.ts';
import type * as Actions from '../machine/actions.ts';
import { KEEP_FLAG, SWITCH_FLAG, UPLOAD_INTERVAL_FLAG } from './backup.ts';
import { JSON_FLAG } from './broker-target.ts';
import { YES_FLAG } from './confirm.ts';
import { NO_SHARDING_FLAG } from './shape-flags.ts';
import { SNAPSHOT_FROM_FLAG } from './snapshot-source.ts';
import { DISCARD_FLAG } from './standby.ts';

const DRY_RUN_FLAG: Flag = {
  name: 'dry-run',
  doc: 'Print every action and file, and change nothing',
};
const ADDRESS_FLAG: Flag = {
  name: 'address',
  value: 'ip',
  doc: 'IPv4 address at which other machines and clients reach this one',
};
const SIZE_FLAGS: readonly Flag[] = [
  { name: 'servers', value: 'n', doc: 'Redis servers on this machine (default: from its size)' },
  { name: 'threads', value: 'n', doc: 'Proxy threads (default: from its size)' },
];
const PROGRAM_FLAGS: readonly Flag[] = [
  { name: 'engine', value: 'path', doc: 'Redis or Valkey server (default: as before, or PATH)' },
  { name: 'etcd', value: 'path', doc: 'etcd binary (default: as before, or PATH)' },
  DRY_RUN_FLAG,
];

function runLazily(action: Exclude<keyof typeof Actions, 'runAction'>): Command['run'] {
  return async (invocation) => {
    const actions = await import('../machine/actions.ts');
    return actions.runAction(actions[action], invocation);
  };
}

/** `undermoon init`, `join` and `machine …`. */
export const MACHINE_COMMANDS: readonly Command[] = [
  {
    name: 'init',
    args: ['name'],
    summary: 'Set up the first machine of a cluster, with systemd.',
    details:
      'Needs the release archive, root, systemd, etcd, and Redis or Valkey. The cluster serves at once. Prints the command for the other machines.',
    flags: [
      ADDRESS_FLAG,
      { name: 'dns-names', value: 'list', doc: 'Names for the certificates, separated by commas' },
      {
        name: 'replicas',
        value: 'n',
        doc: 'Replicas per shard, added as machines join: 0, 1 (default) or 2',
      },
      {
        name: 'durability',
        value: 'mode',
        doc: 'async, replicated (default), or replicated_strict from the first replica on',
      },
      NO_SHARDING_FLAG,
      ...SIZE_FLAGS,
      {
        name: 'maxmemory',
        value: 'size',
        doc: 'For each Redis server, as in 4gb (default: they share two thirds of the memory)',
      },
      ...PROGRAM_FLAGS,
    ],
    examples: ['undermoon init demo --address 10.0.0.1', 'undermoon init cache --replicas 0'],
    run: runLazily('init'),
  },
  {
    name: 'join',
    args: [],
    optional: 'token',
    summary: 'Add this machine to a cluster.',
    details:
      'The second and third machine add replicas and shards; later ones are spares. Pass - to read the token from stdin. Without a token, it finishes an interrupted join, or makes this machine a control machine if one is missing.',
    flags: [
      ADDRESS_FLAG,
      ...SIZE_FLAGS,
      { name: 'skip-check', doc: 'Even if a port is blocked or the clock is wrong' },
      ...PROGRAM_FLAGS,
    ],
    examples: ['undermoon join - <<< umj1.…', 'undermoon join - < join.token'],
    run: runLazily('join'),
  },
  {
    name: 'machine invite',
    args: [],
    summary: 'Print a join command for more machines.',
    details: 'Its token gives full control of the cluster. "undermoon token revoke" ends it early.',
    flags: [
      { name: 'ttl', value: 'duration', doc: 'How long it is valid (default: 1h)' },
      JSON_FLAG,
    ],
    examples: ['undermoon machine invite --ttl 10m'],
    run: runLazily('invite'),
  },
  {
    name: 'machine list',
    args: [],
    summary: 'Show the role, version and health of each machine.',
    details: 'It also shows which machines a pending rotation waits for.',
    flags: [JSON_FLAG],
    examples: ['undermoon machine list'],
    run: runLazily('list'),
  },
  {
    name: 'machine dns',
    args: [],
    optional: 'list',
    summary: "Show or replace the DNS names in every machine's certificate.",
    flags: [{ name: 'clear', doc: 'Remove all names' }, DRY_RUN_FLAG],
    examples: ['undermoon machine dns redis.example.com,cache.example.com'],
    run: runLazily('dns'),
  },
  {
    name: 'machine upgrade',
    args: [],
    optional: 'archive',
    summary: 'Install a release archive, and restart the services here.',
    details:
      'Run it on every machine, at once if you like: they take turns. An older archive rolls back. Without an archive, it applies a new Redis or etcd, and changes to *.local.conf.',
    flags: [YES_FLAG, ...PROGRAM_FLAGS],
    examples: [
      'undermoon machine upgrade undermoon-0.3.0-linux-x64.tar.gz',
      'undermoon machine upgrade',
    ],
    run: runLazily('upgrade'),
  },
  {
    name: 'machine backup',
    args: ['location'],
    summary: 'Run a continuous backup as a service on this machine.',
    details:
      'The location is a directory or s3://bucket/prefix. The AWS_* variables are stored for the service.',
    flags: [KEEP_FLAG, SNAPSHOT_FROM_FLAG, UPLOAD_INTERVAL_FLAG, SWITCH_FLAG, DRY_RUN_FLAG],
    examples: ['undermoon machine backup s3://backups/demo --keep 7d'],
    run: runLazily('backup'),
  },
  {
    name: 'machine standby',
    args: ['location'],
    summary: "Follow another site's archive as a service on this machine.",
    details:
      "Add the archive's key to /etc/undermoon/backup.key first. The AWS_* variables are stored for the service.",
    flags: [DISCARD_FLAG, DRY_RUN_FLAG],
    examples: ['undermoon machine standby s3://backups/demo'],
    run: runLazily('standby'),
  },
  {
    name: 'machine remove',
    args: ['address'],
    summary: 'Take a running or lost machine out of the cluster.',
    details: 'To replace a lost machine, remove it first: etcd admits no member while one is down.',
    flags: [YES_FLAG, DRY_RUN_FLAG],
    examples: ['undermoon machine remove 10.0.0.2'],
    run: runLazily('remove'),
  },
  {
    name: 'machine readdress',
    isAdvanced: true,
    args: [],
    summary: "Continue with the data after this machine's address changed.",
    flags: [ADDRESS_FLAG, { name: 'skip-check', doc: 'Even if a port is blocked' }, DRY_RUN_FLAG],
    examples: ['undermoon machine readdress'],
    run: runLazily('readdress'),
  },
  {
    name: 'machine reset',
    args: [],
    summary: "Stop and delete this machine's services and data.",
    flags: [{ name: 'force', doc: 'Even if it may still be a member' }, YES_FLAG, DRY_RUN_FLAG],
    examples: ['undermoon machine reset'],
    run: runLazily('reset'),
  },
  {
    name: 'machine rotate',
    args: [],
    optional: 'token',
    summary: 'Replace the internal passwords, tokens and CAs.',
    details:
      'Run it without a token on one machine. It prints the command for the others. Pass - to read the token from stdin.',
    flags: [
      YES_FLAG,
      DRY_RUN_FLAG,
      { name: 'service', doc: 'Used by the unit undermoon-rotate', isAdvanced: true },
    ],
    examples: ['undermoon machine rotate'],
    run: runLazily('rotate'),
  },
  {
    name: 'machine recover',
    args: [],
    summary: 'Continue after most control machines were lost for good.',
    flags: [YES_FLAG, DRY_RUN_FLAG],
    examples: ['undermoon machine recover'],
    run: runLazily('recover'),
  },
  {
    name: 'machine sync',
    args: [],
    summary: 'Renew certificates and fetch DNS names. A timer runs this.',
    flags: [DRY_RUN_FLAG],
    examples: ['undermoon machine sync'],
    isAdvanced: true,
    run: runLazily('sync'),
  },
  {
    name: 'machine hook',
    args: ['step'],
    summary: 'Run a step of a shutdown or boot. systemd runs this.',
    details: 'The steps are handover, detach and resume.',
    flags: [
      {
        name: 'grace',
        value: 'duration',
        doc: 'How long the machine keeps its place (default: 10m)',
      },
    ],
    examples: ['undermoon machine hook resume'],
    isAdvanced: true,
    run: runLazily('hook'),
  },
  {
    name: 'machine wrapper',
    args: [],
    summary: 'Print the script that starts and stops a Redis server.',
    details: 'It records clean shutdowns. The units and compose.yaml use it.',
    flags: [],
    examples: ['undermoon machine wrapper'],
    isAdvanced: true,
    run: runLazily('wrapper'),
  },
  {
    name: 'machine settings',
    args: [],
    summary: 'Print the settings that undermoon gives a Redis server.',
    details: 'They suit a server without maxmemory. compose.yaml adds them to redis.conf.',
    flags: [],
    examples: ['undermoon machine settings'],
    isAdvanced: true,
    run: runLazily('settings'),
  },
];
