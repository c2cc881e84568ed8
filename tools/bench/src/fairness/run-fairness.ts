import { GoalChecker } from '../goal-checker.ts';
import type { MixCommand } from '../command-line.ts';
import { ensureProgram } from '../debian-program.ts';
import { note } from '../failover/run-failover.ts';
import { computeRatio, interleave, selectFigure } from '../mix/interleave.ts';
import { Testbed } from '../mix/testbed.ts';
import { buildCluster, REPOSITORY } from '../programs.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { readVersion } from '../versions.ts';
import { selectByName } from '../workloads.ts';
import { type Scenario, SCENARIOS } from './scenarios.ts';
import { ROUND_TRIP_MS, startSubjects, type Subject } from './subjects.ts';

const WARM_UP_FRACTION = 0.1;
const HEAD = ['', 'slowest GET, ms', '× plain', 'duration, ms', '× plain', 'errors', 'failovers'];

/** Runs `bench fairness` and returns its exit code: 1 for a regression or an error. */
export async function runFairness(command: MixCommand): Promise<number> {
  const selected = selectByName(SCENARIOS, command.only, 'scenario');
  const nutcracker = ensureProgram('nutcracker', REPOSITORY, note);
  if (command.isBuilt) buildCluster();
  const checker = new GoalChecker('fairness');
  for (const hasLink of new Set(selected.map((scenario) => scenario.hasLink))) {
    await using testbed = new Testbed({ ...command, isBuilt: false });
    const subjects = await startSubjects(testbed, nutcracker, hasLink);
    const sections: Section[] = [];
    for (const scenario of selected.filter((each) => each.hasLink === hasLink))
      sections.push(await measure(scenario, subjects, command, checker));
    testbed.print(sections, [`nutcracker ${readVersion(nutcracker, ['--version'])}`]);
  }
  return checker.finish();
}

async function measure(
  scenario: Scenario,
  subjects: readonly Subject[],
  { rounds, scale }: MixCommand,
  checker: GoalChecker,
): Promise<Section> {
  const workload = await scenario.prepare(subjects, scale);
  const errorCounts = new Map<Subject, number>();
  const series = await interleave(subjects, rounds, async (subject, isWarmUp) => {
    const sample = await workload.takeSample(subject, isWarmUp ? WARM_UP_FRACTION : 1);
    const { slowestMs, durationMs, errors } = sample;
    errorCounts.set(subject, (errorCounts.get(subject) ?? 0) + errors.length);
    const times = `slowest GET ${Math.round(slowestMs)} of ${Math.round(durationMs)} ms`;
    note([scenario.name, subject.title, times, ...new Set(errors)].join(', '));
    return sample;
  });
  const waits = selectFigure(series, 'slowestMs');
  const durations = selectFigure(series, 'durationMs');
  const rows: string[][] = [];
  for (const [index, subject] of subjects.entries()) {
    const goals = subject.cluster === undefined ? {} : scenario.goals;
    const [waitsMs = [], durationsMs = []] = [waits[index], durations[index]];
    const name = `${scenario.name}, ${subject.title}`;
    rows.push([
      subject.title,
      checker.check(`${name}: wait in ms`, median(waitsMs), goals.slowestMs ?? null, 0),
      checker.check(
        `${name}: wait`,
        computeRatio(waitsMs, waits[0] ?? []),
        goals.slowestRatio ?? null,
      ),
      median(durationsMs).toFixed(0),
      checker.check(
        `${name}: duration`,
        computeRatio(durationsMs, durations[0] ?? []),
        goals.durationRatio ?? null,
      ),
      checker.requireNone(`${name}: errors`, errorCounts.get(subject) ?? 0),
      checker.requireNone(`${name}: failovers`, await countFailovers(subject)),
    ]);
  }
  const link = scenario.hasLink ? `, with a round trip of ${ROUND_TRIP_MS} ms to the server` : '';
  return { title: workload.title + link, head: HEAD, rows };
}

/** Counts the failovers since the start of the cluster. */
async function countFailovers({ cluster }: Subject): Promise<number> {
  if (cluster === undefined) return 0;
  const { events } = await cluster.brokerClient.events({ limit: 1000 });
  return events.filter(({ kind }) => kind === 'failover').length;
}
