import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { createInterface } from 'node:readline/promises';

import {
  AdminError,
  upgradeCluster,
  type UpgradeEvent,
  type UpgradeOptions,
} from '@undermoon/admin';
import { toAddress } from '@undermoon/admin/internal';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { STOP_SIGNALS } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';

const TIMEOUT_SECONDS = 600;
const TIMEOUT_SECONDS_MAX = 86_400;

/** `undermoon upgrade`. */
export const UPGRADE_COMMAND: Command = {
  name: 'upgrade',
  // Required, because a bare "undermoon upgrade" reads like a self-update, and would drain a proxy at once.
  args: ['cluster'],
  summary: 'Perform a rolling restart of the proxies and Redis servers of a cluster.',
  details:
    'One at a time, each proxy is drained, restarted (by you or by --run), and undrained once its replicas are ' +
    'in sync. Clients are paused for about 50 ms and see no errors. The upgrade stops at the first failure.\n' +
    'To resume it, run it again and list the finished proxies in --done. Spares are restarted last.\n' +
    'In a cluster without replicas, each master is first copied to a free server.\n' +
    'Brokers and coordinators are not covered. After "init" or "join", use "undermoon machine upgrade" instead.',
  flags: [
    {
      name: 'run',
      value: 'command',
      doc: 'Shell command that restarts a proxy; {address}, {host} and {port} are substituted (default: prompt for a manual restart)',
    },
    {
      name: 'allow-downtime',
      doc: 'Restart masters that have neither a replica nor a free server. Their slots are down meanwhile, and without persistence their data is lost',
    },
    { name: 'done', value: 'addresses', doc: 'Comma-separated proxies to skip' },
    {
      name: 'timeout',
      value: 'seconds',
      doc: `Timeout for each step (default: ${TIMEOUT_SECONDS})`,
    },
    ...BROKER_FLAGS,
  ],
  examples: [
    'undermoon upgrade demo',
    'undermoon upgrade demo --run "ssh {host} systemctl restart undermoon-redis undermoon-proxy"',
  ],
  run: (invocation) => runWithBroker(invocation, upgrade),
};

const STEP_MESSAGES: Partial<Record<UpgradeEvent['step'], string>> = {
  downtime: 'cannot be drained; its shards will be down while it restarts',
  drain: 'is being drained',
  restart: 'is ready to be restarted',
  sync: 'restarted; waiting for replicas to sync',
  unreachable: 'is a spare that is down, and was not restarted; upgrade it before it returns',
};

async function upgrade({ admin, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const skip = (invocation.text('done') ?? '').split(',').map((text) => text.trim());
  const bounds = { min: 1, max: TIMEOUT_SECONDS_MAX, otherwise: TIMEOUT_SECONDS };
  const timeoutMs = 1000 * readInteger(invocation, 'timeout', bounds);
  const print = (step: string, address: string | null, text: string): void =>
    invocation.has('json') ? printJson({ step, address }) : printText(text);
  // Non-empty while a proxy is drained.
  let hint = '';
  const onProgress = ({ step, address, position, total }: UpgradeEvent): void => {
    if (step === 'drained' || step === 'restart') invocation.onChange?.();
    const message = STEP_MESSAGES[step];
    if (message !== undefined)
      print(step, address, `${position} of ${total}: ${address} ${message}`);
    if (step === 'drained') {
      hint = `\n${address} is still drained. Run the upgrade again or, once it is healthy, run "undermoon proxy undrain ${address}"`;
    } else if (step === 'undrain') hint = '';
  };
  // Exits at once, because neither the prompt nor the shell command can be cancelled.
  const onSignal = (signal: NodeJS.Signals): void => {
    process.stderr.write(`${hint}\n`);
    process.exit(128 + constants.signals[signal]);
  };
  const restart = createRestarter(invocation);
  for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  try {
    const { length } = await upgradeCluster({
      ...admin,
      cluster,
      restart,
      skip,
      allowDowntime: invocation.has('allow-downtime'),
      timeoutMs,
      onProgress,
    });
    const note = 'This command does not cover coordinators. If any is older, restart it now.';
    print('done', null, `cluster ${cluster}: ${length} proxies restarted\n${note}`);
  } catch (error) {
    if (!(error instanceof AdminError || error instanceof CommandError)) throw error;
    if (error.code === 'INSUFFICIENT_SERVERS') hint = ', or pass --allow-downtime';
    throw new CommandError('FAILED', `${error.message}${hint}`, { cause: error });
  } finally {
    for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
  }
}

/** Restarts a proxy with the `--run` command, or asks the administrator to do it. */
function createRestarter(invocation: Invocation): UpgradeOptions['restart'] {
  const template = invocation.text('run');
  if (template !== null) return (address) => runShell(expandTemplate(template, toAddress(address)));
  if (!process.stdin.isTTY) {
    throw usage(
      'cannot prompt for restarts: stdin is not a terminal. Pass the restart command with --run',
    );
  }
  return async (address) => {
    const terminal = createInterface({ input: process.stdin, output: process.stderr });
    // readline intercepts Ctrl-C and would only pause its input, so raise the signal again.
    terminal.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
    try {
      await terminal.question(`Restart ${address} and its Redis servers, then press Enter. `);
    } finally {
      terminal.close();
    }
  };
}

function expandTemplate(template: string, address: NodeAddress): string {
  return template
    .replaceAll('{address}', address)
    .replaceAll('{host}', getAddressHost(address))
    .replaceAll('{port}', String(getAddressPort(address)));
}

async function runShell(command: string): Promise<void> {
  // Redirect its output to stderr, so that stdout contains only the upgrade steps.
  const child = spawn(command, { shell: true, stdio: ['ignore', 2, 2] });
  // Rejects if the shell cannot be spawned.
  await once(child, 'exit');
  const { exitCode, signalCode } = child;
  if (exitCode === 0) return;
  const end =
    exitCode === null
      ? `was killed by ${signalCode ?? 'a signal'}`
      : `exited with code ${exitCode}`;
  throw new CommandError('FAILED', `${command}\n${end}`);
}
