import type * as Actions from '../backup/actions.ts';
import type { Command, Flag } from '../command-line.ts';
import { BROKER_FLAGS, JSON_FLAG, KEY_FLAG } from './broker-target.ts';
import { YES_FLAG } from './confirm.ts';
import { DRY_RUN } from './run-action.ts';
import { startsWithLocation } from './only-cluster.ts';
import { SNAPSHOT_FROM_FLAG } from './snapshot-source.ts';

export const KEEP_FLAG: Flag = {
  name: 'keep',
  value: 'duration',
  doc: 'Delete older backups, as in 48h or 7d (default: delete nothing)',
};
export const UPLOAD_INTERVAL_FLAG: Flag = {
  name: 'upload-interval',
  value: 'duration',
  doc: 'Time between uploads, such as 200ms for a standby (default: 10s)',
};
export const SWITCH_FLAG: Flag = {
  name: 'force',
  doc: 'Switch from another archive, which stays restorable',
};
const DB_AND_SHARD_FLAGS: readonly Flag[] = [
  { name: 'db', value: 'list', doc: 'Only these databases, such as 0,3' },
  { name: 'shard', value: 'list', doc: 'Only the shards with these IDs' },
];
const SELECTION_FLAGS: readonly Flag[] = [
  {
    name: 'at',
    value: 'time',
    doc: 'ISO 8601 time with a zone, or a duration ago (default: newest)',
  },
  { name: 'before', value: 'position', doc: 'Stop just before a write that "backup log" lists' },
  { name: 'touched', doc: 'Only the keys that the write at --before changed' },
  {
    name: 'command',
    value: 'name',
    doc: 'With --before, the --command that "backup log" was given',
    isAdvanced: true,
  },
  { name: 'allow-stale', doc: "Take each shard's newest data, even from different times" },
  { name: 'match', value: 'pattern', doc: "Only the keys that match, such as a tenant's acme:*" },
  ...DB_AND_SHARD_FLAGS,
  { name: 'ttl', value: 'mode', doc: 'Keep "absolute" expiry times (default) or "remaining" TTLs' },
  { name: 'allow-empty', doc: 'Succeed even if no key is selected' },
  DRY_RUN,
];
const SCRATCH_FLAGS: readonly Flag[] = [
  {
    name: 'engine',
    value: 'path',
    doc: 'Server for the replay (default: $UNDERMOON_ENGINE, then PATH)',
  },
  {
    name: 'scratch',
    value: 'path',
    doc: 'Replay in the running server at <path>/scratch.sock',
    isAdvanced: true,
  },
  { name: 'temp-dir', value: 'path', doc: 'Directory for unencrypted temporary files' },
];

const LEFT_OUT_DETAILS = 'If a write or a value is left out, it is named and the exit code is 3.';

/** Loads the backup library only when a command runs, not for help or completion. */
function runLazily(action: keyof typeof Actions): Command['run'] {
  return async (invocation) => (await import('../backup/actions.ts'))[action](invocation);
}

/** `undermoon backup …`. */
export const BACKUP_COMMANDS: readonly Command[] = [
  {
    name: 'backup init',
    args: ['[cluster]', 'location'],
    omitsCluster: startsWithLocation,
    summary: 'Create an encrypted backup archive for a cluster.',
    details:
      'The location is an empty directory or s3://bucket/prefix. A missing key file is generated.\n' +
      'For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL. For a private CA, set AWS_CA_BUNDLE.',
    flags: [KEY_FLAG, SWITCH_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon backup init demo s3://backups/demo --key-file backup.key'],
    run: runLazily('init'),
  },
  {
    name: 'backup run',
    args: ['[cluster]', 'location'],
    omitsCluster: startsWithLocation,
    summary: 'Back up a cluster continuously until stopped.',
    details:
      'With logins, it needs a token with the role "backup", and UNDERMOON_BACKEND_PASSWORD.',
    flags: [
      KEY_FLAG,
      KEEP_FLAG,
      SNAPSHOT_FROM_FLAG,
      {
        name: 'snapshot-interval',
        value: 'duration',
        doc: 'Time between snapshots (default: 24h)',
      },
      UPLOAD_INTERVAL_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon backup run demo s3://backups/demo --keep 7d'],
    run: runLazily('run'),
  },
  {
    name: 'backup snapshot',
    args: ['[cluster]', 'location'],
    omitsCluster: startsWithLocation,
    summary: 'Back up one point in time and exit, as from cron.',
    flags: [
      KEY_FLAG,
      KEEP_FLAG,
      SNAPSHOT_FROM_FLAG,
      { name: 'max-age', value: 'duration', doc: 'Age at which it is stale (default: 25h)' },
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon backup snapshot demo s3://backups/demo --keep 30d'],
    run: runLazily('snapshot'),
  },
  {
    name: 'backup list',
    args: ['location'],
    summary: 'Show the restorable periods, their sizes, gaps and breaks.',
    flags: [KEY_FLAG, JSON_FLAG],
    examples: ['undermoon backup list s3://backups/demo'],
    run: runLazily('list'),
  },
  {
    name: 'backup log',
    args: ['location'],
    summary: 'Find writes, count them per second, and show how to undo them.',
    details:
      'Lists writes as they were replicated, oldest first. Expiry and eviction appear as DEL or UNLINK.',
    flags: [
      { name: 'command', value: 'name', doc: 'Only this command, such as flushall or del' },
      { name: 'key', value: 'pattern', doc: 'Only writes to the keys that match' },
      ...DB_AND_SHARD_FLAGS,
      { name: 'since', value: 'time', doc: 'Start at a duration ago (30m) or an ISO 8601 time' },
      { name: 'until', value: 'time', doc: 'End at this time' },
      { name: 'values', doc: 'Print all arguments, not only the keys' },
      KEY_FLAG,
      JSON_FLAG,
    ],
    examples: ["undermoon backup log s3://backups/demo --command del --key 'cart:*' --since 2h"],
    run: runLazily('log'),
  },
  {
    name: 'backup restore',
    args: ['location', 'name'],
    summary: 'Restore a point in time into a cluster of any size.',
    details:
      'The cluster must be empty unless you pass --on-conflict. A restore never deletes keys.\n' +
      'It prints a plan first, and asks before it overwrites keys or changes existing users.\n' +
      `${LEFT_OUT_DETAILS}\nSo are the keys that an undo skips (--before, or --at with a filter).\nIf the result differs from the plan, the exit code is 4.`,
    flags: [
      ...SELECTION_FLAGS,
      { name: 'on-conflict', value: 'policy', doc: '"skip" or "replace" the keys that exist' },
      { name: 'settings', doc: 'Also restore the cluster settings and key prefixes' },
      { name: 'users', doc: 'Also restore the ACL users' },
      { name: 'force', doc: 'Restore even if the keys may not fit into memory' },
      ...SCRATCH_FLAGS,
      KEY_FLAG,
      YES_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon backup restore s3://backups/demo new --at 2027-01-05T09:41:07Z --dry-run',
      "undermoon backup restore s3://backups/demo demo --at 10m --match 'cart:*' --on-conflict skip",
      'undermoon backup restore backups demo --before mxk2p0a1-3fa9c2-1k2z --touched --on-conflict skip',
    ],
    run: runLazily('restore'),
  },
  {
    name: 'backup export',
    args: ['location', 'file'],
    summary: 'Write a point in time to one RDB file.',
    details: LEFT_OUT_DETAILS,
    flags: [
      ...SELECTION_FLAGS,
      { name: 'force', doc: 'Replace the file if it exists' },
      { name: 'raw', doc: 'Accept values that the proxies have compressed' },
      ...SCRATCH_FLAGS,
      KEY_FLAG,
      JSON_FLAG,
    ],
    examples: ['undermoon backup export s3://backups/demo dump.rdb --at 1h'],
    run: runLazily('exportFile'),
  },
  {
    name: 'backup verify',
    args: ['location'],
    summary: 'Check an archive for missing or altered objects.',
    details:
      'Exits with code 1 if the archive is damaged or has nothing to restore, and with code 3 if some points lack writes.\n' +
      'It reports the result to the broker if it can, which needs the role "backup".',
    flags: [
      {
        name: 'replay',
        doc: 'Also replay the logs, and compare them with later snapshots and the masters',
      },
      ...SCRATCH_FLAGS,
      KEY_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon backup verify s3://backups/demo --replay'],
    run: runLazily('verify'),
  },
];
