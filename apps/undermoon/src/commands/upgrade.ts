import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { createInterface } from 'node:readline/promises';
import { setTimeout as sleep } from 'node:timers/promises';

import {
  Inspector,
  type ClusterCredentials,
  withProbe,
  findAvailabilityProblems,
} from '@undermoon/admin';
import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import { hostOf, portOf, type ClusterName, type NodeAddress } from '@undermoon/cluster-meta';

import { usage, readInteger, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { STOP_SIGNALS } from '../stop-signals.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { runWithBroker, readClusterName, type Call } from './cluster-call.ts';
import { readCredentials } from './logins.ts';
import { printJson, printText } from '../output/print.ts';

const LOOK_AGAIN_MS = 500;
/** A copy is not sure yet; the partner was reported a moment ago; another broker begins to lead. */
const LATER: ReadonlySet<string> = new Set(['PROXY_NOT_SYNC', 'NO_AVAILABLE_RESOURCE', 'RETRY']);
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

/** What the walk works with. */
interface Walk {
  readonly broker: BrokerClient;
  readonly cluster: ClusterName;
  readonly inspector: Inspector;
  readonly logins: ClusterCredentials;
  readonly timeoutMs: number;
  readonly tell: (step: string, address: NodeAddress | null, text: string) => void;
}

async function upgrade({ broker, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const done = new Set((invocation.text('done') ?? '').split(',').map((text) => text.trim()));
  const logins = readCredentials(invocation.env);
  const bounds = { min: 1, max: TIMEOUT_SECONDS_MAX, otherwise: TIMEOUT_SECONDS };
  const walk: Walk = {
    broker,
    cluster,
    logins,
    inspector: new Inspector(broker, logins),
    timeoutMs: 1000 * readInteger(invocation, 'timeout', bounds),
    tell: (step, address, text) =>
      invocation.has('json') ? printJson({ step, address }) : printText(text),
  };
  try {
    await untilHealthy(walk, null);
    const proxies = await proxiesOf(walk);
    const left = proxies.filter((address) => !done.has(address));
    for (const [index, address] of left.entries()) {
      const place = `${index + 1} of ${left.length}`;
      await upgradeOne(walk, address, place, restarterOf(invocation, address));
    }
    walk.tell('done', null, `cluster ${cluster}: ${left.length} proxies were restarted`);
  } finally {
    walk.inspector.close();
  }
}

async function upgradeOne(
  walk: Walk,
  address: NodeAddress,
  place: string,
  restart: () => Promise<void>,
): Promise<void> {
  const { broker, tell } = walk;
  tell('drain', address, `${place}: ${address} gives its masters away`);
  await until(walk, address, () => unlessLater(() => broker.drainProxy(address)));
  const hint = `${address} stays drained: "undermoon proxy undrain ${address}" when it is well`;
  const leave = (signal: NodeJS.Signals): void => {
    process.stderr.write(`\n${hint}\n`);
    process.exit(128 + constants.signals[signal]);
  };
  for (const signal of STOP_SIGNALS) process.on(signal, leave);
  try {
    await untilHealthy(walk, address);
    const before = await runIdsOf(walk, address);
    tell('restart', address, `${place}: ${address} can be restarted`);
    await restart();
    await untilRestarted(walk, address, before);
    tell('sync', address, `${place}: ${address} is back, its copies are being completed`);
    await untilHealthy(walk, address);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(error.code, `${error.message}\n${hint}`, { cause: error });
  } finally {
    for (const signal of STOP_SIGNALS) process.off(signal, leave);
  }
  await broker.undrainProxy(address);
  await until(walk, address, () => unlessLater(() => broker.balanceCluster(walk.cluster)));
  await untilHealthy(walk, address);
}

/** What a planned move of roles has to wait for; null once it was made. */
async function unlessLater(move: () => Promise<void>): Promise<string | null> {
  try {
    await move();
    return null;
  } catch (error) {
    const isLater = error instanceof BrokerClientError && LATER.has(error.code);
    if (!isLater) throw error;
    return error.message;
  }
}

async function proxiesOf({ inspector, cluster }: Walk): Promise<readonly NodeAddress[]> {
  const { proxies } = await inspector.snapshot();
  return proxies.filter((proxy) => proxy.cluster === cluster).map(({ address }) => address);
}

/** Waits until the cluster serves every slot and all copies are complete. */
async function untilHealthy(walk: Walk, address: NodeAddress | null): Promise<void> {
  await until(walk, address, async () => {
    // Not `findClusterProblems`: a restart may be what gives a full server more memory.
    const gaps = findAvailabilityProblems(await walk.inspector.snapshot(), walk.cluster);
    return gaps[0] ?? null;
  });
}

async function untilRestarted(
  walk: Walk,
  address: NodeAddress,
  before: readonly string[],
): Promise<void> {
  await until(walk, address, async () => {
    const now = await runIdsOf(walk, address);
    if (now.length < before.length) return 'not all of its servers answer';
    const isSame = now.every((id) => before.includes(id));
    return isSame ? 'neither the proxy nor its Redis servers were restarted' : null;
  });
}

/** Repeats a look until nothing is wrong. Throws a `CommandError` NOT_READY that says what is, after the time limit. */
async function until(
  { timeoutMs }: Walk,
  address: NodeAddress | null,
  look: () => Promise<string | null>,
): Promise<void> {
  const endAt = performance.now() + timeoutMs;
  for (;;) {
    const problem = await look();
    if (problem === null) return;
    if (performance.now() >= endAt) {
      const who = address === null ? '' : `${address}: `;
      throw new CommandError('NOT_READY', `${who}after ${timeoutMs / 1000} s still: ${problem}`);
    }
    await sleep(LOOK_AGAIN_MS);
  }
}

/** What changes when the proxy or one of its Redis servers is started again; less than three when one is silent. */
async function runIdsOf(
  { broker, logins }: Walk,
  address: NodeAddress,
): Promise<readonly string[]> {
  const nodes = (await broker.proxy(address))?.nodes ?? [];
  const parts = [
    { address, credentials: logins.proxies ?? null },
    ...nodes.map((node) => ({ address: node.address, credentials: logins.servers ?? null })),
  ];
  const ids = await Promise.all(
    parts.map(({ address: part, credentials }) =>
      withProbe(part, credentials, (probe) => probe.askFields('INFO', 'server')),
    ),
  );
  return ids.flatMap((fields) => fields?.get('run_id') ?? []);
}

/** What restarts one proxy: a shell command, or the person who is asked to. */
function restarterOf(invocation: Invocation, address: NodeAddress): () => Promise<void> {
  const template = invocation.text('run');
  if (template !== null) return () => runShell(commandFor(template, address));
  if (!process.stdin.isTTY) {
    throw usage('there is no terminal to ask on; --run gives the command that restarts a proxy');
  }
  return async () => {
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

function commandFor(template: string, address: NodeAddress): string {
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
  throw new CommandError('CHILD_FAILED', `${command}\n${end}`);
}
