import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type AdminOptions, getStatus } from '@undermoon/admin';
import { findEngine, findEtcd, until } from '@undermoon/testkit';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { Network } from '../chaos/network.ts';
import { lastLines } from '../last-lines.ts';
import { programFile, type ProgramName } from '../programs.ts';
import { startHostFaultWriter } from '../writers.ts';
import { readGuide, type Guide } from './guide.ts';
import { Machine } from './machine.ts';

const PAGE = new URL('../../../../docs/guides/machines.md', import.meta.url);
const BIN_DIR = path.join(LAB_DIR, 'bin');
const CREDENTIALS = '/etc/undermoon/credentials';
const INSTALL = 'npm install --global ';
const PROGRAMS: readonly ProgramName[] = [
  'undermoon',
  'undermoon-proxy',
  'undermoon-coordinator',
  'undermoon-broker',
];
const START_MS = 120_000;
const OUTAGE_MS = 60_000;
const READ_MS = 60_000;

/**
 * Sets up three machines as described in docs/guides/machines.md, and verifies that losing one of them, with its
 * masters, its broker and its etcd member, loses no writes.
 */
export async function followGuide(): Promise<void> {
  const network = new Network();
  const machines: Machine[] = [];
  for (const name of ['one', 'two', 'three']) machines.push(await Machine.boot(network, name));
  const ips = machines.map(({ host }) => host.ip);
  // Replace the guide's example addresses with those of the lab.
  const page = readFileSync(PAGE, 'utf8').replaceAll(
    /\b10\.0\.0\.([123])\b/g,
    (_, number: string) => ips[Number(number) - 1] ?? '',
  );
  const guide = readGuide(page);
  installPrograms(machines);
  try {
    for (const line of guide.commands.get('Generate the credentials') ?? [])
      show(machines[0], line);
    const read = (name: string): string =>
      machines[2]?.run(`cat ${CREDENTIALS}/${name}`).trim() ?? '';
    const password = read('password');
    const options = {
      broker: `http://${ips[2]}:7799`,
      token: read('broker-token'),
      credentials: {
        proxies: { username: 'undermoon', password: read('control-password') },
        servers: { username: null, password: read('redis-password') },
      },
    };
    const untilReady = (): Promise<void> => untilHealthy(options);
    await setUp(guide, machines, untilReady);
    await loseOne(network, machines, password, untilReady);
  } catch (error) {
    const services = machines.flatMap((machine) => machine.services);
    for (const { name, log } of services) console.error(`--- ${name}\n${lastLines(log)}`);
    throw error;
  }
}

async function untilHealthy(options: AdminOptions): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const [cluster] = (await getStatus(options)).clusters;
    if (cluster?.isHealthy !== true) throw new Error(cluster?.problems.join('; ') ?? 'no cluster');
    return true;
  };
  await until('the cluster is healthy', isHealthy, { timeoutMs: START_MS, intervalMs: 100 });
}

async function setUp(
  { files, commands }: Guide,
  machines: readonly Machine[],
  untilReady: () => Promise<void>,
): Promise<void> {
  const everywhere = commands.get('On every machine') ?? [];
  const onFirst = commands.get('On the first machine') ?? [];
  for (const machine of machines) {
    for (const [file, text] of files) {
      machine.writeFile(file, text.replace(/^ADDRESS=.*$/m, `ADDRESS=${machine.host.ip}`));
    }
    for (const line of everywhere) {
      if (line.startsWith(INSTALL)) checkInstalled(line.slice(INSTALL.length).split(' '));
      else machine.run(line);
    }
  }
  const client = onFirst.findIndex((line) => line.includes(' redis-cli '));
  for (const line of onFirst.slice(0, client)) show(machines[0], line);
  await untilReady();
  const status = machines[0]?.run('undermoon status') ?? '';
  if (!status.includes('3 running') || status.includes('warning')) throw new Error(status);
  const reply = machines[0]?.run(onFirst[client] ?? '');
  if (reply !== 'OK\n') throw new Error(`redis-cli printed: ${reply}`);
}

function show(machine: Machine | undefined, line: string): void {
  console.info(`# ${line}\n${machine?.run(line)}`);
}

function checkInstalled(names: readonly string[]): void {
  const missing = PROGRAMS.find((program) => !names.includes(program));
  if (missing !== undefined) throw new Error(`the page does not install ${missing}`);
}

/** Adds wrappers for this repository's programs, Redis and etcd to PATH, and an `ssh` that enters a machine. */
function installPrograms(machines: readonly Machine[]): void {
  const engine = findEngine();
  const logins = machines.map(({ host, enter }) => `${host.ip}) enter='${enter.join(' ')}';;`);
  const wrappers = new Map([
    ['redis-server', `exec -a redis-server '${engine.path}'`],
    ['ssh', `case $1 in ${logins.join(' ')} *) exit 255;; esac; shift; exec $enter`],
    ['etcd', `exec '${findEtcd()}'`],
  ]);
  for (const program of PROGRAMS) {
    wrappers.set(program, `exec '${process.execPath}' '${programFile(program)}'`);
  }
  mkdirSync(BIN_DIR);
  for (const [name, command] of wrappers) {
    writeFileSync(path.join(BIN_DIR, name), `#!/bin/bash\n${command} "$@"\n`, { mode: 0o755 });
  }
  process.env['PATH'] = `${BIN_DIR}:${process.env['PATH']}`;
}

async function loseOne(
  network: Network,
  [first, second]: readonly Machine[],
  password: string,
  untilReady: () => Promise<void>,
): Promise<void> {
  if (first === undefined || second === undefined) throw new Error('there are no machines');
  await using writers = startHostFaultWriter(
    [first, second].map(({ host }) => `${host.ip}:6001`),
    0,
    password,
  );
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  const cutAt = performance.now();
  // Every client of the brokers and of etcd tries the first machine first.
  const heal = network.isolate([first.host]);
  // Replies already in flight can arrive after the partition, so only writes after the failover prove recovery.
  await untilReady();
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  const outageMs = Math.round(writers.getLongestPauseMs(cutAt));
  heal();
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  await writers.verify(READ_MS);
  console.info(`${writers.acknowledged} writes, 0 lost; longest pause ${outageMs} ms`);
}
