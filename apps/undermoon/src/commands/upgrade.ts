import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { createInterface } from 'node:readline/promises';

import {
  AdminError,
  toAddress,
  upgradeCluster,
  type UpgradeEvent,
  type UpgradeOptions,
} from '@undermoon/admin';
import { hostOf, portOf, type NodeAddress } from '@undermoon/cluster-meta';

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
  args: ['cluster'],
  summary: 'Restart every proxy of a cluster and its Redis servers, one host after the other.',
  details:
    'Each proxy in turn gives its masters away, is restarted by you or by --run, and is waited for until its copies\n' +
    'are complete. Clients wait for some milliseconds and see no error. It stops at the first thing that goes wrong;\n' +
    'called again, it leaves out what --done names.',
  flags: [
    {
      name: 'run',
      value: 'command',
      doc: 'Shell command that restarts one; {address}, {host} and {port} stand for its parts (default: asks you to do it)',
    },
    { name: 'done', value: 'addresses', doc: 'Proxies to leave out, with commas' },
    {
      name: 'timeout',
      value: 'seconds',
      doc: `How long to wait for each step (default: ${TIMEOUT_SECONDS})`,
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
  drain: 'gives its masters away',
  restart: 'can be restarted',
  sync: 'is back, its copies are being completed',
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
    const message = STEP_MESSAGES[step];
    if (message !== undefined)
      print(step, address, `${position} of ${total}: ${address} ${message}`);
    if (step === 'drained') {
      hint = `\n${address} stays drained: "undermoon proxy undrain ${address}" when it is well`;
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
      timeoutMs,
      onProgress,
    });
    print('done', null, `cluster ${cluster}: ${length} proxies were restarted`);
  } catch (error) {
    if (!(error instanceof AdminError || error instanceof CommandError)) throw error;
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
    throw usage('there is no terminal to ask on; --run gives the command that restarts a proxy');
  }
  return async (address) => {
    const terminal = createInterface({ input: process.stdin, output: process.stderr });
    // By itself it would only stop listening.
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
    .replaceAll('{host}', hostOf(address))
    .replaceAll('{port}', String(portOf(address)));
}

async function runShell(command: string): Promise<void> {
  // Its output goes to stderr, so that stdout has the steps only.
  const child = spawn(command, { shell: true, stdio: ['ignore', 2, 2] });
  // Fails when there is no shell.
  await once(child, 'exit');
  const { exitCode, signalCode } = child;
  if (exitCode === 0) return;
  const end =
    exitCode === null ? `was ended by ${signalCode ?? 'a signal'}` : `ended with ${exitCode}`;
  throw new CommandError('FAILED', `${command}\n${end}`);
}
