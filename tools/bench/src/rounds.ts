import { isDisturbed } from './disturbance.ts';
import { BenchError } from './errors.ts';
import { Fixture, type Programs } from './fixture.ts';
import { assignCores } from './machine.ts';
import { measure, warmUp, type Measured, type MeasureContext, type Pace } from './measure.ts';
import type { Row, Sample } from './samples.ts';
import { joinSlices } from './slices.ts';
import type { TargetName } from './targets.ts';
import type { Placement, Workload } from './workloads.ts';

export interface RoundsPlan {
  readonly workloads: readonly Workload[];
  readonly rounds: number;
  /** Maximum number of extra rounds for rows that are inconclusive or lack undisturbed samples. */
  readonly extraRounds: number;
  /** Returns `true` if the rows of a workload and placement need more samples. Default: never. */
  readonly isInconclusive?: (rows: readonly Row[]) => boolean;
  readonly pace: Pace;
  readonly programs: Programs;
  readonly keyCount: number;
  /** Called before each sample. */
  readonly onProgress: (progress: Progress) => void;
  /** Called when a sample fails. The run continues without it. */
  readonly onFailure: (name: string, error: BenchError) => void;
}

/** Identifies the sample that is about to be taken. */
export interface Progress {
  readonly round: number;
  readonly done: number;
  readonly total: number;
  readonly name: string;
}

/**
 * A fixed-rate sample is split into this many slices, interleaved across targets. Machine stalls dominate tail
 * latency and come in bursts, so interleaving spreads them evenly.
 */
const RATE_SLICES = 4;

/** The samples collected so far, keyed by row name. */
interface Collected {
  readonly samples: Map<string, Sample[]>;
  readonly failedCounts: Map<string, number>;
  done: number;
}

/**
 * Measures every row once per round, with new processes each round. The targets of a workload run back to back in
 * rotating order, so slow drift affects them equally. Extra rounds replace disturbed or failed samples and repeat
 * all targets of the workload.
 */
export async function measureRounds(plan: RoundsPlan): Promise<readonly Row[]> {
  const collected: Collected = { samples: new Map(), failedCounts: new Map(), done: 0 };
  for (let round = 0; round < plan.rounds + plan.extraRounds; round += 1) {
    for (const placement of ['pinned', 'free'] as const) {
      const workloads = plan.workloads.filter(
        (workload) =>
          workload.placements.includes(placement) &&
          (round < plan.rounds ||
            needsMoreRounds(workload, placement, { plan, collected }) ||
            plan.isInconclusive?.(rowsSoFar([workload], collected, placement)) === true),
      );
      if (workloads.length > 0)
        await measureRound({ plan, collected, round, placement, workloads });
    }
  }
  return rowsSoFar(plan.workloads, collected);
}

function rowsSoFar(
  workloads: readonly Workload[],
  { samples, failedCounts }: Collected,
  only: Placement | null = null,
): readonly Row[] {
  const rows = listRows(workloads).filter(({ placement }) => only === null || placement === only);
  return rows.map((row) => {
    const name = rowName(row);
    return { ...row, samples: samples.get(name) ?? [], failedCount: failedCounts.get(name) ?? 0 };
  });
}

interface RoundPart {
  readonly plan: RoundsPlan;
  readonly collected: Collected;
  readonly round: number;
  readonly placement: Placement;
  readonly workloads: readonly Workload[];
}

/** Measures one round for one placement. */
async function measureRound(part: RoundPart): Promise<void> {
  const { plan, collected, round, placement, workloads } = part;
  const { samples, failedCounts } = collected;
  const plannedTurns = plan.workloads.reduce((sum, workload) => {
    return sum + scheduleRound([workload], round).length * workload.placements.length;
  }, 0);
  const slices = new Map<string, Measured[]>();
  await withFixture(plan, placement, workloads, async (context) => {
    const roundTurns = scheduleRound(workloads, round);
    for (const [index, [workload, target]] of roundTurns.entries()) {
      const name = rowName({ workload: workload.name, placement, target });
      // The number of samples in extra rounds is not known in advance.
      const left = Math.max(plannedTurns * plan.rounds - collected.done, roundTurns.length - index);
      plan.onProgress({ round, done: collected.done, total: collected.done + left, name });
      try {
        const slice = await measure(workload, target, context);
        slices.set(name, [...(slices.get(name) ?? []), slice]);
      } catch (error) {
        if (!(error instanceof BenchError) || error.code !== 'LOAD_FAILED') throw error;
        plan.onFailure(name, error);
        failedCounts.set(name, (failedCounts.get(name) ?? 0) + 1);
      }
      collected.done += 1;
    }
  });
  for (const [name, sampleSlices] of slices) {
    samples.set(name, [...(samples.get(name) ?? []), { ...joinSlices(sampleSlices), round }]);
  }
}

/** Returns `true` if the workload has too few rounds in which all targets were undisturbed. */
function needsMoreRounds(
  { name, targets }: Workload,
  placement: Placement,
  { plan, collected }: Pick<RoundPart, 'plan' | 'collected'>,
): boolean {
  const cleanRounds = targets.map((target) => {
    const samples = collected.samples.get(rowName({ workload: name, placement, target })) ?? [];
    const clean = samples.filter(({ disturbance }) => !isDisturbed(disturbance));
    return new Set(clean.map(({ round }) => round));
  });
  const common = [...(cleanRounds[0] ?? [])].filter((round) =>
    cleanRounds.every((rounds) => rounds.has(round)),
  );
  return common.length < plan.rounds;
}

async function withFixture(
  plan: RoundsPlan,
  placement: Placement,
  workloads: readonly Workload[],
  work: (context: MeasureContext) => Promise<void>,
): Promise<void> {
  const { programs, keyCount, pace } = plan;
  await using fixture = new Fixture({ programs, cores: assignCores(placement), keyCount });
  const context = { fixture, pace };
  for (const [target, shards] of sharedEndpoints(workloads)) {
    await warmUp(await fixture.getEndpoint(target, shards), context);
  }
  await work(context);
}

/** Lists the (workload, target) pairs of a round, once per slice, with the targets in rotating order. */
function scheduleRound(workloads: readonly Workload[], round: number): [Workload, TargetName][] {
  return workloads.flatMap((workload, index) => {
    const { targets, load } = workload;
    const sliceCount = load.kind === 'rate' ? RATE_SLICES : 1;
    return Array.from(
      { length: sliceCount * targets.length },
      (_, turn): [Workload, TargetName] => {
        const slice = Math.floor(turn / targets.length);
        const target = targets[(turn + slice + index + round) % targets.length];
        if (target === undefined) throw new Error(`${workload.name} has no targets`);
        return [workload, target];
      },
    );
  });
}

function sharedEndpoints(workloads: readonly Workload[]): [TargetName, number][] {
  const pairs = workloads
    .filter(({ load }) => load.kind === 'flood' || load.kind === 'rate')
    .flatMap(({ targets, shards }) => {
      return targets.map((target): [TargetName, number] => [target, shards]);
    });
  return [...new Map(pairs.map((pair) => [pair.join('/'), pair])).values()];
}

type RowKey = Omit<Row, 'samples' | 'failedCount'>;

function listRows(workloads: readonly Workload[]): readonly RowKey[] {
  return workloads.flatMap(({ name, placements, targets }) =>
    placements.flatMap((placement) =>
      targets.map((target) => ({ workload: name, placement, target })),
    ),
  );
}

function rowName({ workload, placement, target }: RowKey): string {
  return `${placement} ${workload} ${target}`;
}
