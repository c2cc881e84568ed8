import { AdminError, recoverMetadata } from '@undermoon/admin';

import { readInteger, type Command } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation, YES_FLAG } from './confirm.ts';
import { readProxyAddress } from './proxy.ts';
import { DRY_RUN, runAction } from './run-action.ts';

const FORCE = {
  name: 'force',
  doc: 'Proceed even if a replica may be out of sync (can lose data)',
} as const;

const NODE = {
  name: 'node',
  value: 'address',
  doc: 'Fail over only this Redis master. If it stays down, coordinators may replace the proxy later',
} as const;

const WAIT = {
  name: 'wait',
  value: 'seconds',
  doc: 'How long to retry while a replica is out of sync or the broker is unreachable (default: 0)',
} as const;

const WAIT_SECONDS_MAX = 86_400;

/** Commands that change master and replica roles, or recover the broker's metadata. */
export const MAINTENANCE_COMMANDS: readonly Command[] = [
  {
    name: 'proxy drain',
    args: ['address'],
    summary: 'Move all masters off a proxy so that its host can be restarted.',
    details:
      'Replicas that are in sync are promoted one at a time, and the command returns when the last has taken over.\n' +
      'The clients of each shard are paused for about 50 ms, or longer on busy hosts, and see no errors.\n' +
      'In a cluster without replicas, each master is first copied to a free server, however long that takes.\n' +
      'The proxy stays in the cluster with only replicas until you run "undermoon proxy undrain".',
    flags: [WAIT, DRY_RUN, ...BROKER_FLAGS],
    examples: [
      'undermoon proxy drain 10.0.1.1:6001',
      'undermoon proxy drain 10.0.1.1:6001 --wait 60',
    ],
    run: (invocation) => runWithBroker(invocation, drain),
  },
  {
    name: 'proxy undrain',
    args: ['address'],
    summary: 'Allow a drained proxy to have masters again.',
    details:
      'If all replicas are in sync, its masters move back before the command returns. Otherwise the coordinators move them later.',
    flags: [DRY_RUN, ...BROKER_FLAGS],
    examples: ['undermoon proxy undrain 10.0.1.1:6001'],
    run: (invocation) => runWithBroker(invocation, undrain),
  },
  {
    name: 'proxy failover',
    args: ['address'],
    summary:
      'Fail over a proxy: promote the replicas of its masters, and replace it if it is down.',
    details:
      'Coordinators do this automatically if a proxy is unreachable and the replicas are in sync.\n' +
      'Otherwise failover is blocked, because the proxy or its Redis servers may return with all data.\n' +
      '"undermoon status" shows the reason. --force serves the best reachable copy of each of the proxy\'s shards,\n' +
      'which can be a master that has restarted, and discards the writes that it lacks.\n' +
      'Before you force it, make sure that the old master is really down: if it is only partitioned, it keeps serving.\n' +
      'The masters of a healthy proxy stay away until you run "undermoon cluster rebalance <cluster> --by masters".\n' +
      'A failover that can lose writes must be confirmed: a forced one, and that of a master with the durability "async".',
    flags: [NODE, FORCE, YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
    examples: [
      'undermoon proxy failover 10.0.1.1:6001',
      'undermoon proxy failover 10.0.1.1:6001 --node 10.0.1.1:7001',
      'undermoon proxy failover 10.0.1.1:6001 --force',
    ],
    run: (invocation) => runWithBroker(invocation, failover),
  },
  {
    name: 'forget',
    isAdvanced: true,
    args: ['member'],
    summary: 'Stop reporting a broker or coordinator that was removed on purpose.',
    flags: BROKER_FLAGS,
    examples: ['undermoon forget 10.0.0.3:7799'],
    run: (invocation) => runWithBroker(invocation, forget),
  },
  {
    name: 'recover',
    args: [],
    summary: 'Rebuild broker metadata from the proxies after restoring a backup.',
    details:
      'If its metadata is lost or outdated, the broker adopts the members, roles and slots that the proxies report.\n' +
      'With file storage, this happens automatically at startup. If there are conflicts, they are listed and nothing is changed.\n' +
      'With --force, conflicts are resolved in favor of the broker and everything else is adopted.',
    flags: [
      { ...FORCE, doc: 'Resolve conflicts in favor of the broker (can lose data)' },
      YES_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon recover'],
    run: (invocation) => runWithBroker(invocation, recover),
  },
];

function drain(call: Call): Promise<number> {
  const { invocation } = call;
  const address = readProxyAddress(invocation);
  const seconds = readInteger(invocation, 'wait', {
    min: 0,
    max: WAIT_SECONDS_MAX,
    otherwise: 0,
  });
  const onMove = (): void => {
    const message = `the masters of ${address} have no replicas, and are being copied to free servers. This continues if you interrupt the command`;
    process.stderr.write(`${message}\n`);
  };
  // A pod that is about to stop waits like this until the other one of its shard is back.
  const waiting = { waitMs: seconds * 1000, awaitsUndrain: seconds > 0 };
  return runAction(call, { kind: 'drain', proxy: address, ...waiting, onMove });
}

function undrain(call: Call): Promise<number> {
  return runAction(call, { kind: 'undrain', proxy: readProxyAddress(call.invocation) });
}

function failover(call: Call): Promise<number> {
  const { invocation } = call;
  const proxy = readProxyAddress(invocation);
  const node = invocation.text('node') ?? undefined;
  return runAction(call, { kind: 'failover', proxy, node, force: invocation.has('force') });
}

async function forget({ broker, invocation }: Call): Promise<void> {
  const [name = ''] = invocation.args;
  const { isForgotten } = await broker.call('forgetMember', { body: { name } });
  if (!isForgotten) {
    const message = `no broker or coordinator ${name} is down. Stop it, and wait until "undermoon status" reports it`;
    throw new AdminError('REFUSED', message);
  }
  if (invocation.has('json')) printJson({ forgotten: name });
  else printText(`${name} is no longer expected to run`);
}

async function recover({ admin, invocation }: Call): Promise<void> {
  // The first attempt is never forced, so that the user sees the conflicts before confirming.
  const result = await recoverMetadata(admin).catch(async (error: unknown) => {
    const risksDataLoss = error instanceof AdminError && error.code === 'DATA_LOSS_RISK';
    if (!risksDataLoss || !invocation.has('force')) throw error;
    process.stderr.write(`without --force, ${error.message}\n`);
    const prompt = 'Forcing this discards any writes that were not replicated. Continue?';
    await requireConfirmation(invocation, prompt);
    return recoverMetadata({ ...admin, force: true });
  });
  if (invocation.has('json')) return printJson(result);
  const { epoch, unreachable, isChanged } = result;
  const outcome = isChanged
    ? 'metadata recovered from the proxies'
    : 'nothing to recover: no members, roles or slots were adopted from the proxies';
  printText(`${outcome}; the broker is now at epoch ${epoch}`);
  if (unreachable.length > 0) printText(`unreachable proxies: ${unreachable.join(' ')}`);
}
