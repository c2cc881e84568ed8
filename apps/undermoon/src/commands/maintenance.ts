import {
  AdminError,
  balanceMasters,
  drainProxy,
  failOverProxy,
  recoverMetadata,
  undrainProxy,
} from '@undermoon/admin';

import { readInteger, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { confirm } from './confirm.ts';
import { readProxyAddress } from './proxy.ts';

const FORCE = {
  name: 'force',
  doc: 'Do it although a copy is not known to be complete: what it lacks is lost',
} as const;

const YES = { name: 'yes', short: 'y', doc: 'Do not ask what --force asks' } as const;

const WAIT = {
  name: 'wait',
  value: 'seconds',
  doc: 'Try for so long while a copy is not complete, or no broker answers (default: 0)',
} as const;

const WAIT_SECONDS_MAX = 86_400;

/** Commands that move roles between the hosts of a cluster, or have the broker learn of them. */
export const MAINTENANCE_COMMANDS: readonly Command[] = [
  {
    name: 'cluster balance',
    args: ['name'],
    summary: 'Put one master on each host again, after a failover.',
    details:
      'Clients wait for some milliseconds and see no error. Coordinators do this by themselves after a while.',
    flags: [FORCE, YES, ...BROKER_FLAGS],
    examples: ['undermoon cluster balance demo'],
    run: (invocation) => runWithBroker(invocation, balance),
  },
  {
    name: 'proxy drain',
    args: ['address'],
    summary: 'Take the masters away from a proxy, so that its host can be restarted.',
    details:
      'Its copies take over when they have everything: clients wait for some milliseconds and see no error.\n' +
      'The proxy stays in its cluster with replicas only, until "undermoon proxy undrain".',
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
    summary: 'Use a drained proxy again.',
    flags: BROKER_FLAGS,
    examples: ['undermoon proxy undrain 10.0.1.1:6001'],
    run: (invocation) => runWithBroker(invocation, undrain),
  },
  {
    name: 'proxy failover',
    args: ['address'],
    summary: 'Take a proxy that is lost out of service: its partner takes over.',
    details:
      'Coordinators do this by themselves when a proxy does not answer and its partner has a complete copy.\n' +
      'Without one they wait, since the proxy or its Redis servers may come back with all keys;\n' +
      '"undermoon status" says why. --force gives up what only they have.',
    flags: [FORCE, YES, ...BROKER_FLAGS],
    examples: [
      'undermoon proxy failover 10.0.1.1:6001',
      'undermoon proxy failover 10.0.1.1:6001 --force',
    ],
    run: (invocation) => runWithBroker(invocation, failover),
  },
  {
    name: 'recover',
    args: [],
    summary: 'Have a broker with an old copy of its metadata learn from its proxies.',
    details:
      'After a restore, or when its file was lost, a broker takes over the members, roles and slots that the proxies have;\n' +
      'on a file it does so by itself when it starts. What does not fit is shown, and nothing is changed.\n' +
      'With --force the rest is taken over, and what does not fit becomes what the broker has.',
    flags: [FORCE, YES, ...BROKER_FLAGS],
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
  else printText(`cluster ${name} has its masters spread over its hosts`);
}

async function drain({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  const seconds = readInteger(invocation, 'wait', {
    min: 0,
    max: WAIT_SECONDS_MAX,
    otherwise: 0,
  });
  await drainProxy({ ...admin, address, waitMs: seconds * 1000 });
  if (invocation.has('json')) printJson({ drained: address });
  else {
    printText(
      `proxy ${address} has no masters any more; "undermoon proxy undrain ${address}" uses it again`,
    );
  }
}

async function undrain({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  await undrainProxy({ ...admin, address });
  if (invocation.has('json')) printJson({ undrained: address });
  else printText(`proxy ${address} may have masters again; coordinators give it some soon`);
}

async function failover({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  const by = await runWithForceOption(invocation, (force) =>
    failOverProxy({ ...admin, address, force }),
  );
  if (invocation.has('json')) printJson({ failedOver: address, replacement: by });
  else if (by === null) printText(`proxy ${address} is out of service; no proxy replaces it yet`);
  else printText(`proxy ${address} is out of service; ${by} replaces it`);
}

async function recover({ admin, invocation }: Call): Promise<void> {
  const { epoch, unreachable: silent } = await runWithForceOption(invocation, (force) =>
    recoverMetadata({ ...admin, force }),
  );
  if (invocation.has('json')) return printJson({ epoch, silent });
  printText(`the broker has all that its proxies have, and goes on from epoch ${epoch}`);
  if (silent.length > 0) printText(`these did not answer: ${silent.join(' ')}`);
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
    const question = `${error.message}\nBy force, what a copy lacks is lost. Go on?`;
    if (!invocation.has('yes') && !(await confirm(question))) {
      throw new CommandError('FAILED', 'nothing was changed', { cause: error });
    }
  }
  return operation(true);
}
