import type * as Actions from '../backup/standby-actions.ts';
import type { Command, Flag } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { BROKER_FLAGS, KEY_FLAG } from './broker-target.ts';
import { YES_FLAG } from './confirm.ts';
import { completeStandbyCommands } from './suggested-commands.ts';

const TIMEOUT_FLAG: Flag = {
  name: 'timeout',
  value: 'duration',
  doc: 'Time limit of each step (default: 1m)',
};

export const DISCARD_FLAG: Flag = {
  name: 'discard',
  doc: 'Give up writes of a demoted cluster that the archive lacks',
};

/** Loads the backup library only when a command runs, not for help or completion. */
function runLazily(action: keyof typeof Actions): Command['run'] {
  return async (invocation) => {
    const actions = await import('../backup/standby-actions.ts');
    return actions[action](invocation).catch((cause: unknown) => {
      if (!(cause instanceof CommandError)) throw cause;
      const message = completeStandbyCommands(invocation, cause.message);
      throw new CommandError(cause.code, message, { cause });
    });
  };
}

/** `undermoon standby …`. */
export const STANDBY_COMMANDS: readonly Command[] = [
  {
    name: 'standby enable',
    args: ['name'],
    summary: "Let a primary's archiver fence it when a standby is promoted.",
    details:
      'Run it at the primary, once for each archive. Without it, a backup token cannot stop writes.',
    flags: [{ name: 'undo', doc: 'Take that permission back' }, ...BROKER_FLAGS],
    examples: ['undermoon standby enable demo'],
    run: runLazily('enable'),
  },
  {
    name: 'standby run',
    args: ['name', 'location'],
    summary: "Follow another site's backup archive, until promoted or stopped.",
    details:
      'It creates the cluster from free servers, or turns a demoted cluster into the standby.\n' +
      'With logins, it needs an admin token and UNDERMOON_BACKEND_PASSWORD. The Redis servers connect to this process.',
    flags: [
      KEY_FLAG,
      { name: 'at', value: 'time', doc: 'Stop at this ISO 8601 time with a zone, or duration ago' },
      { name: 'replicas', value: 'number', doc: "Replicas per shard (default: the primary's)" },
      DISCARD_FLAG,
      {
        name: 'prepare-only',
        doc: 'Exit once the cluster is a standby of the archive, without loading it',
        isAdvanced: true,
      },
      {
        name: 'previous-location',
        value: 'location',
        doc: "A demoted cluster's own archive (default: as its archiver reported)",
        isAdvanced: true,
      },
      {
        name: 'accept-breaks',
        doc: 'Also follow a shard that has restarted empty',
        isAdvanced: true,
      },
      {
        name: 'listen-host',
        value: 'ip',
        doc: 'Address for the Redis servers (default: the one that reaches them)',
        isAdvanced: true,
      },
      {
        name: 'listen-port',
        value: 'port',
        doc: 'Port for the Redis servers (default: a free one)',
      },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon standby run demo s3://backups/demo',
      'undermoon standby run rehearsal s3://backups/demo --at 1h',
    ],
    run: runLazily('run'),
  },
  {
    name: 'standby demote',
    args: ['name'],
    summary: 'Make a primary refuse writes, and archive its final point.',
    flags: [
      { name: 'undo', doc: 'Take writes again, unless a standby has been promoted' },
      {
        name: 'force',
        doc: 'With --undo: the archive or the promoted standby is lost, so leave the archive, after a prompt',
      },
      YES_FLAG,
      TIMEOUT_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon standby demote demo'],
    run: runLazily('demote'),
  },
  {
    name: 'standby promote',
    args: ['name'],
    summary: 'Make a standby the primary.',
    details:
      'It waits for the final point of the demoted primary, and "standby run" must be running.\n' +
      'It marks the archive, so that the old primary lets its clients go once its archiver sees that.',
    flags: [
      { name: 'force', doc: 'The primary is lost: accept the newest point, after a prompt' },
      { name: 'unfenced', doc: 'The archive is lost too: do not mark it' },
      YES_FLAG,
      TIMEOUT_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon standby promote demo', 'undermoon standby promote demo --force'],
    run: runLazily('promote'),
  },
];
