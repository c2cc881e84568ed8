import {
  changeKeyPrefixes,
  listKeyPrefixes,
  planKeyPrefixes,
  type PrefixPlan,
  type PrefixRule,
} from '@undermoon/admin';
import { formatBytes } from '@undermoon/runtime';

import type { Command } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation, YES_FLAG } from './confirm.ts';
import { DRY_RUN } from './run-action.ts';

const DETAILS =
  'The command shows the plan, and asks for confirmation if keys have to move. Commands for those keys wait until all have moved, ' +
  'and so do commands that may use any key, such as SCAN. The change continues if you interrupt the command.';

const REMOVAL_WARNING =
  'Scripts on these keys will run across shards. That slows a job queue down, and fails it once its keys are too large to copy.';

/** `undermoon cluster prefix …`. */
export const PREFIX_COMMANDS: readonly Command[] = [
  {
    name: 'cluster prefix list',
    args: ['[cluster]'],
    summary: 'List the key prefixes that stay on one shard.',
    flags: BROKER_FLAGS,
    examples: ['undermoon cluster prefix list demo'],
    run: (invocation) => runWithBroker(invocation, list),
  },
  {
    name: 'cluster prefix add',
    args: ['cluster', 'prefix'],
    rest: 'prefixes',
    summary: 'Keep the keys with a prefix on one shard, as a job queue needs.',
    details: `The rule applies to database 0, and to keys without a hash tag. It replaces the longer rules that start with it. ${DETAILS}`,
    flags: [YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
    examples: [
      'undermoon cluster prefix add demo jobs: --dry-run',
      'undermoon cluster prefix add demo jobs:',
    ],
    run: (invocation) => runWithBroker(invocation, (call) => change(call, 'add')),
  },
  {
    name: 'cluster prefix remove',
    args: ['cluster', 'prefix'],
    rest: 'prefixes',
    summary: 'Spread the keys with a prefix over all shards again.',
    details: DETAILS,
    flags: [YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
    examples: ['undermoon cluster prefix remove demo jobs:'],
    run: (invocation) => runWithBroker(invocation, (call) => change(call, 'remove')),
  },
];

async function list({ admin, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const prefixes = await listKeyPrefixes({ ...admin, cluster });
  if (invocation.has('json')) printJson({ prefixes });
  else
    printText(prefixes.length === 0 ? `cluster ${cluster} has no prefixes` : formatRules(prefixes));
}

async function change({ admin, invocation }: Call, verb: 'add' | 'remove'): Promise<void> {
  const cluster = readClusterName(invocation);
  const options = { ...admin, cluster, [verb]: invocation.args.slice(1) };
  const isJson = invocation.has('json');
  const plan = await planKeyPrefixes(options);
  if (isJson) printJson({ plan });
  else printText(plan.changes.length === 0 ? describeNoChange(cluster, verb) : formatPlan(plan));
  if (verb === 'remove' && plan.pausedKeys > 0 && !isJson) printText(REMOVAL_WARNING);
  if (invocation.has('dry-run') || plan.changes.length === 0) return;
  if (plan.movedKeys > 0) await requireConfirmation(invocation, 'Move these keys?');
  const prefixes = await changeKeyPrefixes(options);
  if (isJson) printJson({ prefixes });
  else
    printText(
      `cluster ${cluster} has the prefixes: ${prefixes.map(({ prefix }) => prefix).join(' ') || 'none'}`,
    );
}

function describeNoChange(cluster: string, verb: 'add' | 'remove'): string {
  return verb === 'add'
    ? `cluster ${cluster} already has that prefix; nothing was changed`
    : `cluster ${cluster} has no such prefix; nothing was changed. "undermoon cluster prefix list ${cluster}" shows its prefixes`;
}

function formatPlan({
  changes,
  pausedKeys,
  movedKeys,
  movedBytes,
  isEstimate,
}: PrefixPlan): string {
  const count = (keys: number): string =>
    `${isEstimate ? 'about ' : ''}${keys.toLocaleString('en')}`;
  return [
    formatRules(changes),
    '',
    `Keys that pause: ${count(pausedKeys)}`,
    `Keys that move to another shard: ${count(movedKeys)} (${formatBytes(movedBytes)})`,
  ].join('\n');
}

function formatRules(rules: readonly PrefixRule[]): string {
  const rows = rules.map(({ prefix, slot, master, state }) => [
    prefix,
    `${slot}`,
    master ?? '-',
    state,
  ]);
  return formatTable(['PREFIX', 'SLOT', 'MASTER', 'STATE'], rows);
}
