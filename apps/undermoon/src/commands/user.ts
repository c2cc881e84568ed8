import { randomBytes } from 'node:crypto';

import { deleteUser, setUser, type UserChangeResult, type UserOptions } from '@undermoon/admin';
import type { ProxyUserStatus } from '@undermoon/broker-api/client';
import type { ClusterUser } from '@undermoon/cluster-meta';
import { EXIT_CODES } from '@undermoon/settings/cli';

import { readInteger, usage, type Command, type Flag, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation } from './confirm.ts';
import { promptForPassword, readSecretsFromStdin } from './read-password.ts';

const LIMIT_MAX = 999_999_999;
const GENERATED_PASSWORD_BYTES = 32;

const CONFIGURED_DEFAULT =
  'the default user has all permissions and the "password" of the proxies, if they have one';

const PASSWORD_FLAGS: readonly Flag[] = [
  { name: 'prompt-password', doc: 'Prompt for a password to add' },
  { name: 'password-stdin', doc: 'Read passwords to add from stdin, one per line' },
  { name: 'generate-password', doc: 'Add a random password and print it once' },
];

const WAIT_FLAG: Flag = {
  name: 'wait',
  value: 'seconds',
  doc: 'Maximum time to wait for the proxies to enforce the change (default: 10)',
};

const PENDING_REASONS: Readonly<Record<ProxyUserStatus['state'], string>> = {
  current: '',
  behind: 'it has not received the change yet. Check that a coordinator is running',
  rejecting: 'unknown, because the broker cannot log in to it. Check control_password and TLS',
  unreachable: 'the broker cannot reach it. It gets the change once a coordinator can',
  unsupported: 'it runs undermoon 0.6, which has no ACL users',
};

/** Tells an ACL rule from a user name. */
const RULE =
  /^(?:[-+~%&<>#!(]|(?:on|off|nopass|nocommands|all(?:keys|channels|commands)|reset(?:pass|keys|channels)?)(?:\s|$))/i;

/** `undermoon user …`. */
export const USER_COMMANDS: readonly Command[] = [
  {
    name: 'user list',
    args: ['[cluster]'],
    summary: 'List the ACL users of a cluster.',
    flags: BROKER_FLAGS,
    examples: ['undermoon user list demo'],
    run: (invocation) => runWithBroker(invocation, listUsers),
  },
  {
    name: 'user get',
    args: ['[cluster]', 'user'],
    summary: 'Show the rules, password hashes and limits of an ACL user.',
    flags: BROKER_FLAGS,
    examples: ['undermoon user get demo app'],
    run: (invocation) => runWithBroker(invocation, showUser),
  },
  {
    name: 'user set',
    args: ['[cluster]', 'user'],
    rest: 'rules',
    omitsCluster: ([, second]) => second === undefined || RULE.test(second),
    summary: 'Create or change an ACL user on every proxy of a cluster.',
    details:
      'The rules are those of ACL SETUSER, and apply on top of the current ones. A new user is off and has no permissions.\n' +
      'Passwords are not accepted on the command line. New ones are added to the current ones, unless you give "resetpass".',
    flags: [
      ...PASSWORD_FLAGS,
      {
        name: 'max-connections',
        value: 'number',
        doc: 'Maximum connections per proxy; 0 removes the limit',
      },
      {
        name: 'max-commands-per-second',
        value: 'number',
        doc: 'Maximum commands per second and proxy; 0 removes the limit',
      },
      WAIT_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: [
      "undermoon user set demo app on '~app:*' +@all -@dangerous --generate-password",
      'undermoon user set demo app resetpass --password-stdin < password.txt',
      'undermoon user set demo default off',
    ],
    run: (invocation) => runWithBroker(invocation, changeUser),
  },
  {
    name: 'user delete',
    args: ['[cluster]', 'user'],
    summary: 'Delete an ACL user and close its connections.',
    details: `Deleting "default" discards its stored rules, after which ${CONFIGURED_DEFAULT}.`,
    flags: [
      { name: 'yes', short: 'y', doc: 'Skip the confirmation prompt for "default"' },
      WAIT_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon user delete demo app'],
    run: (invocation) => runWithBroker(invocation, removeUser),
  },
];

async function listUsers({ broker, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const { users } = await broker.users(cluster);
  if (invocation.has('json')) return printJson({ users });
  printText(
    users.length === 0
      ? `no users yet: undermoon user set ${cluster} NAME on '~*' +@all --generate-password`
      : formatUsers(users),
  );
  if (users.every(({ name }) => name !== 'default')) printText(CONFIGURED_DEFAULT);
}

async function showUser({ broker, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const [, name] = invocation.args;
  const user = (await broker.users(cluster)).users.find((each) => each.name === name);
  if (user === undefined) {
    const reason =
      name === 'default'
        ? `user default has not been set, so ${CONFIGURED_DEFAULT}`
        : `user ${name} not found. Run "undermoon user list ${cluster}" to see all users`;
    throw new CommandError('FAILED', reason);
  }
  if (invocation.has('json')) return printJson({ user });
  printText(`user    ${user.name}\nrules   ${user.rules}\nlimits  ${formatLimits(user)}`);
}

async function changeUser(call: Call): Promise<number> {
  const { invocation } = call;
  const options = {
    ...readUserOptions(call),
    maxConnections: readLimit(invocation, 'max-connections'),
    maxCommandsPerSecond: readLimit(invocation, 'max-commands-per-second'),
  };
  await checkUserName(call, options.user);
  const rules = readRules(invocation);
  const passwords = await readNewPasswords(invocation);
  if (
    rules.length + passwords.length === 0 &&
    (options.maxConnections ?? options.maxCommandsPerSecond) === undefined
  ) {
    throw usage('user set requires rules, a password or a limit; see "undermoon user set --help"');
  }
  const [password] = invocation.has('generate-password') ? passwords : [];
  // This comes first, because the change may be stored although the command is interrupted.
  if (password !== undefined && !invocation.has('json'))
    printText(`password (shown only once): ${password}\n`);
  const { user, pending } = await setUser({
    ...options,
    rules: [...rules, ...passwords.map((each) => `>${each}`)],
  });
  if (invocation.has('json')) printJson({ user, password, pending });
  else {
    printText(formatUsers([user]));
    if (user.rules.startsWith('off') && !rules.includes('off')) {
      printText(`${user.name} is off and cannot log in. To enable it, add the rule "on"`);
    }
  }
  return reportPending(pending);
}

/** If a user has the name of its cluster, "user set app off resetpass" must not create the user "off" instead. */
async function checkUserName({ broker, invocation }: Call, user: string): Promise<void> {
  if (!RULE.test(user)) return;
  const cluster = readClusterName(invocation);
  if ((await broker.users(cluster)).users.some(({ name }) => name === user)) return;
  // The rule is not repeated, because it may be a password.
  throw usage(
    `user set requires <user> before the rules: undermoon user set ${cluster} <user> [...rules]`,
  );
}

async function removeUser(call: Call): Promise<number> {
  const { invocation } = call;
  const options = readUserOptions(call);
  if (options.user === 'default') {
    const question = `Discard the stored rules of "default"? Afterwards, ${CONFIGURED_DEFAULT}.`;
    await requireConfirmation(invocation, question);
  }
  const { pending } = await deleteUser(options);
  if (invocation.has('json')) printJson({ deleted: options.user, pending });
  else printText(`user ${options.user} deleted`);
  return reportPending(pending);
}

function readUserOptions({ admin, invocation }: Call): UserOptions {
  const timeoutMs = 1000 * readInteger(invocation, 'wait', { min: 0, max: 3600, otherwise: 10 });
  return {
    ...admin,
    cluster: readClusterName(invocation),
    user: invocation.args[1] ?? '',
    timeoutMs,
  };
}

function readLimit(invocation: Invocation, flag: string): number | undefined {
  return invocation.has(flag)
    ? readInteger(invocation, flag, { min: 0, max: LIMIT_MAX, otherwise: 0 })
    : undefined;
}

function readRules({ args }: Invocation): string[] {
  const rules = args.slice(2).flatMap((arg) => arg.match(/[^\t-\r ]+/g) ?? []);
  if (!rules.some((rule) => /^[<>]/.test(rule))) return rules;
  throw usage(
    'passwords are not accepted on the command line, where other users and the shell history can see them. ' +
      'Pass --prompt-password, --password-stdin or --generate-password. To remove one, give "!<hash>" or "resetpass"',
  );
}

async function readNewPasswords(invocation: Invocation): Promise<string[]> {
  const [first, second] = PASSWORD_FLAGS.filter(({ name }) => invocation.has(name));
  if (first === undefined) return [];
  if (second !== undefined) throw usage(`--${first.name} and --${second.name} cannot be combined`);
  if (first.name === 'password-stdin') return readSecretsFromStdin();
  if (first.name === 'prompt-password') return [await promptForPassword()];
  return [randomBytes(GENERATED_PASSWORD_BYTES).toString('hex')];
}

/** Names the proxies that do not enforce a change. Returns the exit code. */
function reportPending(pending: UserChangeResult['pending']): number {
  const lines = pending?.map(
    ({ address, state }) => `not in force at proxy ${address}: ${PENDING_REASONS[state]}`,
  ) ?? [
    'the change is stored, but the broker did not report whether it is in force. Run "undermoon status"',
  ];
  for (const line of lines) process.stderr.write(`undermoon: ${line}\n`);
  return lines.length === 0 ? EXIT_CODES.ok : EXIT_CODES.partial;
}

function formatUsers(users: readonly ClusterUser[]): string {
  const rows = users.map((user) => {
    const [state = '', ...rules] = user.rules.split(' ');
    const passwords = rules.includes('nopass')
      ? 'nopass'
      : rules.filter((rule) => rule.startsWith('#')).length;
    const permissions = rules.filter(
      (rule) => !/^(?:#|nopass$|(?:skip-)?sanitize-payload$)/.test(rule),
    );
    return [user.name, state, String(passwords), formatLimits(user), permissions.join(' ')];
  });
  return formatTable(['NAME', 'STATE', 'PASSWORDS', 'LIMITS', 'PERMISSIONS'], rows);
}

function formatLimits({ maxConnections, maxCommandsPerSecond }: ClusterUser): string {
  const limits = [
    ...(maxConnections > 0 ? [`${maxConnections} connections`] : []),
    ...(maxCommandsPerSecond > 0 ? [`${maxCommandsPerSecond} commands/s`] : []),
  ];
  return limits.join(', ') || 'none';
}
