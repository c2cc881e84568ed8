/** The observations of a histogram. */
export interface HistogramValue {
  /** The inclusive upper bound of each bucket, ascending, without `+Inf`. */
  readonly bounds: readonly number[];
  /** The observations in each bucket, not cumulative. The entry after the last bound counts those above it. */
  readonly counts: readonly number[];
  /** The sum of all observed values. */
  readonly sum: number;
}

/** Counts observations in buckets. It is not meant for the data path. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #sum = 0;

  /** @param bounds See `HistogramValue`. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = [0, ...bounds.map(() => 0)];
  }

  /** A copy of the observations so far. */
  get value(): HistogramValue {
    return { bounds: this.#bounds, counts: [...this.#counts], sum: this.#sum };
  }

  /** Adds one observation. */
  observe(value: number): void {
    const index = this.#bounds.filter((bound) => bound < value).length;
    this.#counts[index] = (this.#counts[index] ?? 0) + 1;
    this.#sum += value;
  }
}

/** One time series: its label values, in the order of `MetricDefinition.labels`, and its value. `null` omits it. */
export type MetricSample = readonly [
  labels: readonly string[],
  value: number | HistogramValue | null,
];

/** Describes a Prometheus metric and reads it from `Stats`. The metrics reference is generated from these. */
export interface MetricDefinition<Stats> {
  /** The full name. Counters end in `_total`, and units are seconds and bytes. */
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  /** The label names. Each must have a bounded set of values. */
  readonly labels?: readonly string[];
  /** Returns the value of a metric without labels, the series of one with labels, or `null` if there is none. */
  readonly read: (stats: Stats) => number | HistogramValue | readonly MetricSample[] | null;
}

/** The content type of the text that `formatMetrics` returns. */
export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** Formats metrics in the Prometheus text format. Metrics without any series are omitted. */
export function formatMetrics<Stats>(
  definitions: readonly MetricDefinition<Stats>[],
  stats: Stats,
): string {
  let text = '';
  for (const { name, type, help, labels = [], read } of definitions) {
    const result = read(stats);
    const isSingle = result === null || typeof result === 'number' || 'bounds' in result;
    const samples: readonly MetricSample[] = isSingle ? [[[], result]] : result;
    let lines = '';
    for (const [values, value] of samples) {
      if (value === null) continue;
      const pairs = labels.map((label, index) => `${label}="${escapeLabel(values[index] ?? '')}"`);
      lines +=
        typeof value === 'number'
          ? formatLine(name, pairs, value)
          : formatHistogram(name, pairs, value);
    }
    if (lines !== '') text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines}`;
  }
  return text;
}

function formatHistogram(name: string, pairs: readonly string[], value: HistogramValue): string {
  let text = '';
  let count = 0;
  for (const [index, bound] of [...value.bounds, '+Inf'].entries()) {
    count += value.counts[index] ?? 0;
    text += formatLine(`${name}_bucket`, [...pairs, `le="${bound}"`], count);
  }
  return (
    text + formatLine(`${name}_sum`, pairs, value.sum) + formatLine(`${name}_count`, pairs, count)
  );
}

function formatLine(name: string, pairs: readonly string[], value: number): string {
  const number = String(value).replace('Infinity', 'Inf');
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${number}\n`;
}

function escapeLabel(value: string): string {
  return value.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n');
}
