import { toClusterName } from '@undermoon/admin/internal';
import type { NewToken } from '@undermoon/broker-api/client';
import { parseTokenName, TOKEN_NAME_RULE, TOKEN_ROLES } from '@undermoon/broker-api/internal';
import { formatTime } from '@undermoon/runtime';

import { usage, type Command, type Invocation } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readDuration } from '../time-flags.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';

/** Commands that manage the broker's tokens. */
export const TOKEN_COMMANDS: readonly Command[] = [
  {
    name: 'token create',
    args: ['name'],
    summary: 'Create a broker token and print it.',
    details:
      'The token is shown only once, because the broker stores just its hash. Its name appears in the audit log.\n' +
      'read:    status, metrics and the audit log.\n' +
      'backup:  read, plus password hashes of users and backup reports. For "backup run" and "backup snapshot".\n' +
      'operate: read, plus scaling, migrations, drain, failover and cluster configuration.\n' +
      'admin:   everything, including clusters, proxies, users, tokens and metadata dumps. Coordinators need it.',
    flags: [
      { name: 'role', value: TOKEN_ROLES.join('|'), doc: 'What the token may do (required)' },
      {
        name: 'clusters',
        value: 'name,…',
        doc: 'Limit the token to these clusters (default: all)',
      },
      {
        name: 'ttl',
        value: 'duration',
        doc: 'Expire after this long, such as 7d (default: never)',
      },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon token create prometheus --role read > prometheus.token',
      'undermoon token create shop-team --role operate --clusters shop,cart',
    ],
    run: (invocation) => runWithBroker(invocation, createToken),
  },
  {
    name: 'token list',
    args: [],
    summary: 'List the broker tokens, without their secrets.',
    flags: BROKER_FLAGS,
    examples: ['undermoon token list'],
    run: (invocation) => runWithBroker(invocation, listTokens),
  },
  {
    name: 'token revoke',
    args: ['name'],
    summary: 'Revoke a broker token.',
    flags: BROKER_FLAGS,
    examples: ['undermoon token revoke shop-team'],
    run: (invocation) => runWithBroker(invocation, revokeToken),
  },
];

async function createToken({ broker, invocation }: Call): Promise<void> {
  const name = readTokenName(invocation);
  const grant = readGrant(invocation);
  const token = await broker.createToken(name, grant);
  if (invocation.has('json')) return printJson({ name, ...grant, token });
  // Only the token goes to stdout, so that it can be redirected to a file.
  process.stderr.write(`token ${name} created. Store it now; it cannot be shown again\n`);
  printText(token);
}

async function listTokens({ broker, invocation }: Call): Promise<void> {
  const tokens = await broker.tokens();
  if (invocation.has('json')) return printJson({ tokens });
  if (tokens.length === 0) return printText('no tokens. Create one with "undermoon token create"');
  const rows = tokens.map(({ name, role, clusters, createdAt, expiresAt }) => [
    name,
    role,
    clusters?.join(',') ?? '(all)',
    formatTime(createdAt * 1000, 'seconds'),
    expiresAt === undefined ? 'never' : formatTime(expiresAt * 1000, 'seconds'),
  ]);
  printText(formatTable(['NAME', 'ROLE', 'CLUSTERS', 'CREATED', 'EXPIRES'], rows));
}

async function revokeToken({ broker, invocation }: Call): Promise<void> {
  const name = readTokenName(invocation);
  await broker.revokeToken(name);
  if (invocation.has('json')) printJson({ revoked: name });
  else printText(`token ${name} revoked`);
}

// The value is not echoed, because it may be the secret instead of the name.
function readTokenName({ args }: Invocation): string {
  const name = parseTokenName(args[0] ?? '');
  if (name !== null) return name;
  throw usage(`name: ${TOKEN_NAME_RULE}`);
}

function readGrant(invocation: Invocation): NewToken {
  const role = TOKEN_ROLES.find((each) => each === invocation.text('role'));
  if (role === undefined) throw usage(`token create requires --role <${TOKEN_ROLES.join('|')}>`);
  const names = invocation.text('clusters')?.split(',');
  const clusters = names?.map((name) => toClusterName(name, '--clusters')) ?? null;
  const ttlMs = readDuration(invocation, 'ttl');
  const expiresAt = ttlMs === undefined ? undefined : Math.ceil((Date.now() + ttlMs) / 1000);
  return { role, clusters, expiresAt };
}
