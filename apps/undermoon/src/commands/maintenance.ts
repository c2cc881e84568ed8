import {
  AdminError,
  balanceMasters,
  drainProxy,
  failOverProxy,
  recoverMetadata,
  undrainProxy,
} from '@undermoon/admin';

import { readInteger, type Command, type Invocation } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation } from './confirm.ts';
import { readProxyAddress } from './proxy.ts';

const FORCE = {
  name: 'force',
  doc: 'Proceed even if a replica may be out of sync (can lose data)',
} as const;

const YES = { name: 'yes', short: 'y', doc: 'Skip the confirmation prompt of --force' } as const;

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
    name: 'cluster balance',
    args: ['[cluster]'],
    summary: 'Move masters back to their preferred hosts after a failover.',
    details:
      'Clients are paused for a few milliseconds and see no errors. Coordinators also do this automatically after a delay.',
    flags: [FORCE, YES, ...BROKER_FLAGS],
    examples: ['undermoon cluster balance demo'],
    run: (invocation) => runWithBroker(invocation, balance),
  },
  {
    name: 'proxy drain',
    args: ['address'],
    summary: 'Move all masters off a proxy so that its host can be restarted.',
    details:
      'Replicas are promoted once they are in sync. Clients are paused for a few milliseconds and see no errors.\n' +
      'In a cluster without replicas, each master is first copied to a free server, however long that takes.\n' +
      'The proxy stays in the cluster with only replicas until you run "undermoon proxy undrain".',
    flags: [WAIT, ...BROKER_FLAGS],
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
    flags: BROKER_FLAGS,
    examples: ['undermoon proxy undrain 10.0.1.1:6001'],
    run: (invocation) => runWithBroker(invocation, undrain),
  },
  {
    name: 'proxy failover',
    args: ['address'],
    summary: 'Fail over a proxy: take it out of service and promote the replicas of its masters.',
    details:
      'Coordinators do this automatically if a proxy is unreachable and the replicas are in sync.\n' +
      'Otherwise failover is blocked, because the proxy or its Redis servers may return with all data.\n' +
      '"undermoon status" shows the reason. --force fails over anyway and discards unreplicated writes.\n' +
      'Before you force it, make sure that the old master is really down: if it is only partitioned, it keeps serving.',
    flags: [NODE, FORCE, YES, ...BROKER_FLAGS],
    examples: [
      'undermoon proxy failover 10.0.1.1:6001',
      'undermoon proxy failover 10.0.1.1:6001 --node 10.0.1.1:7001',
      'undermoon proxy failover 10.0.1.1:6001 --force',
    ],
    run: (invocation) => runWithBroker(invocation, failover),
  },
  {
    name: 'forget',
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
      YES,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon recover'],
    run: (invocation) => runWithBroker(invocation, recover),
  },
];

async function balance({ admin, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  await runWithForceOption(invocation, (force) =>
    balanceMasters({ ...admin, cluster: name, force }),
  );
  if (invocation.has('json')) printJson({ balanced: name });
  else
    printText(
      `masters of cluster ${name} are balanced, except in shards with a drained or failed proxy`,
    );
}

async function drain({ admin, invocation }: Call): Promise<void> {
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
  await drainProxy({ ...admin, address, waitMs: seconds * 1000, onMove });
  if (invocation.has('json')) printJson({ drained: address });
  else {
    printText(`proxy ${address} drained. To undo this, run "undermoon proxy undrain ${address}"`);
  }
}

async function undrain({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  await undrainProxy({ ...admin, address });
  if (invocation.has('json')) printJson({ undrained: address });
  else printText(`proxy ${address} undrained; coordinators will move masters back to it shortly`);
}

async function failover({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  const node = invocation.text('node') ?? undefined;
  const result = await runWithForceOption(invocation, (force) =>
    failOverProxy({ ...admin, address, node, force }),
  );
  const { isOutOfService, replacement } = result;
  if (invocation.has('json')) printJson({ failedOver: node ?? address, ...result });
  else if (node !== undefined) printText(`${node} is no longer a master`);
  else if (!isOutOfService) printText(`proxy ${address} has no masters; it was not replaced`);
  else if (replacement === null)
    printText(
      `proxy ${address} is out of service; "undermoon status" shows whether its servers were replaced`,
    );
  else printText(`proxy ${address} is out of service; replaced by ${replacement}`);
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
  const { epoch, unreachable } = await runWithForceOption(invocation, (force) =>
    recoverMetadata({ ...admin, force }),
  );
  if (invocation.has('json')) return printJson({ epoch, unreachable });
  printText(`metadata recovered from the proxies; the broker is now at epoch ${epoch}`);
  if (unreachable.length > 0) printText(`unreachable proxies: ${unreachable.join(' ')}`);
}

/** Tries without force first. With `--force`, it then shows what would be lost and asks for confirmation. */
async function runWithForceOption<T>(
  invocation: Invocation,
  operation: (force: boolean) => Promise<T>,
): Promise<T> {
  try {
    return await operation(false);
  } catch (error) {
    const risksDataLoss = error instanceof AdminError && error.code === 'DATA_LOSS_RISK';
    if (!risksDataLoss || !invocation.has('force')) throw error;
    // Printed with --yes and without a terminal too, so that nobody forces a change without seeing its cost.
    process.stderr.write(`without --force, ${error.message}\n`);
    const prompt = 'Forcing this discards any writes that were not replicated. Continue?';
    await requireConfirmation(invocation, prompt);
  }
  return operation(true);
}
