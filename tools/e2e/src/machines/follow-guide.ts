import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findEngine, findEtcd } from '@undermoon/testkit';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { Network } from '../chaos/network.ts';
import { untilHealthy } from '../cluster-state.ts';
import { lastLines } from '../last-lines.ts';
import { programFile, type ProgramName } from '../programs.ts';
import { startHostFaultWriter } from '../writers.ts';
import { readGuide, type Guide } from './guide.ts';
import { Machine } from './machine.ts';

const PAGE = new URL('../../../../docs/guides/machines.md', import.meta.url);
const BIN_DIR = path.join(LAB_DIR, 'bin');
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
  const cluster = { brokerUrl: `http://${ips[2]}:7799`, name: 'demo' };
  const untilReady = async (): Promise<void> => {
    await untilHealthy(cluster, START_MS);
  };
  try {
    await setUp(readGuide(page), machines, untilReady);
    await loseOne(network, machines, untilReady);
  } catch (error) {
    const services = machines.flatMap((machine) => machine.services);
    for (const { name, log } of services) console.error(`--- ${name}\n${lastLines(log)}`);
    throw error;
  }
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
      if (line.startsWith(INSTALL)) install(line.slice(INSTALL.length).split(' '));
      else machine.run(line);
    }
  }
  const client = onFirst.findIndex((line) => line.startsWith('redis-cli '));
  for (const line of onFirst.slice(0, client)) show(machines[0], line);
  await untilReady();
  const status = machines[0]?.run('undermoon status') ?? '';
  if (!status.includes('3 running') || status.includes('warning')) throw new Error(status);
  for (const line of onFirst.slice(client)) show(machines[0], line);
}

function show(machine: Machine | undefined, line: string): void {
  console.info(`# ${line}\n${machine?.run(line)}`);
}

/** Simulates package installation by adding wrappers for this repository's programs, Redis and etcd to PATH. */
function install(names: readonly string[]): void {
  if (existsSync(BIN_DIR)) return;
  const engine = findEngine();
  const wrappers = new Map([
    ['redis-server', `exec -a redis-server '${engine.path}'`],
    ['etcd', `exec '${findEtcd()}'`],
  ]);
  for (const program of PROGRAMS) {
    if (!names.includes(program)) throw new Error(`the page does not install ${program}`);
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
  untilReady: () => Promise<void>,
): Promise<void> {
  if (first === undefined || second === undefined) throw new Error('there are no machines');
  await using writers = startHostFaultWriter(
    [first, second].map(({ host }) => `${host.ip}:6001`),
    0,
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
