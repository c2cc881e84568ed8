import { median } from '../statistics.ts';

/** Returns one sample per round for each subject. The order rotates, and an additional first round warms up. */
export async function interleave<Subject, Sample>(
  subjects: readonly Subject[],
  rounds: number,
  takeSample: (subject: Subject, isWarmUp: boolean) => Promise<Sample>,
): Promise<Sample[][]> {
  const series = subjects.map((subject) => ({ subject, samples: [] as Sample[] }));
  for (let round = 0; round <= rounds; round += 1) {
    const first = round % series.length;
    for (const { subject, samples } of [...series.slice(first), ...series.slice(0, first)]) {
      samples.push(await takeSample(subject, round === 0));
    }
  }
  return series.map(({ samples }) => samples.slice(1));
}

/** Reduces each sample of `interleave` to one of its figures. */
export function selectFigure<Key extends string>(
  series: readonly (readonly Record<Key, number>[])[],
  key: Key,
): number[][] {
  return series.map((samples) => samples.map((sample) => sample[key]));
}

/** Returns the median of the ratios within each round, or NaN if a side was not measured. */
export function computeRatio(values: readonly number[], bases: readonly number[]): number {
  return median(values.map((value, round) => value / (bases[round] ?? Number.NaN)));
}

/** Formats the median, or returns an empty string if there are no values. */
export function formatMedian(values: readonly number[]): string {
  return values.length === 0 ? '' : median(values).toFixed(1);
}
