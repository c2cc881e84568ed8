import { GoalChecker } from '../goal-checker.ts';
import type { MixCommand } from '../command-line.ts';
import { ensureProgram } from '../debian-program.ts';
import { proxyFile, REPOSITORY } from '../programs.ts';
import { startNutcracker, startUndermoon } from '../proxy-target.ts';
import { sendAll } from '../redis-command.ts';
import { readVersion } from '../versions.ts';
import { selectByName } from '../workloads.ts';
import { computeRatio, formatMedian } from './interleave.ts';
import { checkRow, measureRow } from './measure-row.ts';
import { listFillCommands, MIX_ROWS, MIX_SHARDS } from './mix-rows.ts';
import { type Subject, Testbed } from './testbed.ts';

/** Runs `bench mix` and returns its exit code: 1 for a regression or an error. */
export async function runMix(command: MixCommand): Promise<number> {
  const selected = selectByName(MIX_ROWS, command.only);
  const note = (text: string): void => void process.stderr.write(`${text}\n`);
  const program = ensureProgram('nutcracker', REPOSITORY, note);
  await using testbed = new Testbed(command);
  const clusters = [
    await testbed.startUndermoonCluster(testbed.cores.rest),
    await testbed.startUndermoonCluster(testbed.cores.rest, 'async'),
  ];
  const own = [
    await startUpstream(testbed),
    ...clusters.map((cluster) => testbed.createSubject(cluster.standalonePort, cluster.proxyPids)),
  ];
  const all = [...own, await startPeer(testbed, program)];
  for (const subject of all) await sendAll(subject, listFillCommands());
  note('upstream mode, standalone port, the same with async, nutcracker');
  const goals = new GoalChecker('mix');
  const rows: string[][] = [];
  for (const row of selected) {
    // nutcracker does not support transactions.
    const subjects = row.part.command[0] === 'MULTI' ? own : all;
    await checkRow(row, subjects);
    const { cpuUs } = await measureRow(row, subjects, command);
    const [upstream = [], standalone = [], withAsync = [], nutcracker = []] = cpuUs;
    rows.push([
      row.title,
      ...[nutcracker, upstream, standalone, withAsync].map(formatMedian),
      goals.check(
        `${row.name}, upstream mode`,
        computeRatio(upstream, nutcracker),
        row.upstreamGoal,
      ),
      row.upstreamGoal?.toFixed(2) ?? '',
      goals.check(
        `${row.name}, standalone port`,
        computeRatio(standalone, upstream),
        row.standaloneGoal,
      ),
      row.standaloneGoal?.toFixed(2) ?? '',
    ]);
  }
  const title = 'Proxy CPU time per request in µs, with four shards and 50 clients';
  const costs = ['nutcracker', 'upstream mode', 'standalone port, all proxies', 'with `async`'];
  const head = [
    'workload',
    ...costs,
    'upstream / nutcracker',
    'goal',
    'standalone / upstream',
    'goal',
  ];
  testbed.print([{ title, head, rows }], [`nutcracker ${readVersion(program, ['--version'])}`]);
  return goals.finish();
}

async function startUpstream(testbed: Testbed): Promise<Subject> {
  const nodes = await testbed.startValkeyCluster({ cores: testbed.cores.rest });
  const redisPorts = nodes.map(({ port }) => port);
  const plan = { program: proxyFile(REPOSITORY), cores: testbed.cores.proxy, redisPorts };
  const proxy = testbed.track(await startUndermoon({ ...plan, isUpstream: true }));
  return testbed.createSubject(proxy.port, [proxy.process.pid]);
}

async function startPeer(testbed: Testbed, program: string): Promise<Subject> {
  const { cores } = testbed;
  const redisPorts: number[] = [];
  while (redisPorts.length < MIX_SHARDS)
    redisPorts.push((await testbed.startServer(cores.rest)).port);
  const plan = { program, cores: cores.proxy, redisPorts, isKetama: true };
  const proxy = testbed.track(await startNutcracker(plan));
  return testbed.createSubject(proxy.port, [proxy.process.pid]);
}
