/** Parameters of one redis-benchmark run. */
export interface LoadPart {
  readonly connections: number;
  readonly pipeline: number;
  /** The command. `__rand_int__` expands to a random 12-digit number below `keyCount`. */
  readonly command: readonly string[];
  /** Default: KEY_COUNT. */
  readonly keyCount?: number;
  /** If `false`, every request opens a new connection. */
  readonly isKeptAlive: boolean;
}

/** The result of one redis-benchmark run. */
export interface BenchmarkResult {
  readonly rps: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

export const KEY_COUNT = 100_000;

/** Builds the redis-benchmark command line. */
export function benchmarkArguments(part: LoadPart, port: number, requests: number): string[] {
  const { connections, pipeline, command, isKeptAlive, keyCount = KEY_COUNT } = part;
  const settings = { h: '127.0.0.1', p: port, c: connections, n: requests, P: pipeline };
  const flags = Object.entries(settings).flatMap(([flag, value]) => [`-${flag}`, `${value}`]);
  if (!isKeptAlive) flags.push('-k', '0');
  return [...flags, '-r', `${keyCount}`, '--csv', ...command];
}

/** Parses the output of `redis-benchmark --csv` by column name. Returns `null` for any other output. */
export function parseBenchmarkCsv(text: string): BenchmarkResult | null {
  // In cluster mode, a list of the nodes comes first.
  const lines = text
    .slice(Math.max(0, text.indexOf('"test"')))
    .trim()
    .split('\n');
  const head = splitFields(lines[0] ?? '');
  // The first field is the command and may contain commas, so count columns from the end.
  const figures = splitFields(lines.at(-1) ?? '').slice(-(head.length - 1));
  const figure = (column: string): number => Number(figures[head.indexOf(column) - 1]);
  const result: BenchmarkResult = {
    rps: figure('rps'),
    p50Ms: figure('p50_latency_ms'),
    p99Ms: figure('p99_latency_ms'),
    maxMs: figure('max_latency_ms'),
  };
  return lines.length > 1 && Object.values(result).every(Number.isFinite) ? result : null;
}

/** Combines concurrent runs of equal size into one result that lasts as long as the slowest. */
export function combineResults(results: readonly BenchmarkResult[]): BenchmarkResult {
  return {
    rps: results.length * Math.min(...results.map(({ rps }) => rps)),
    p50Ms: Math.max(...results.map(({ p50Ms }) => p50Ms)),
    p99Ms: Math.max(...results.map(({ p99Ms }) => p99Ms)),
    maxMs: Math.max(...results.map(({ maxMs }) => maxMs)),
  };
}

function splitFields(line: string): string[] {
  return line.split(',').map((field) => field.replaceAll('"', ''));
}
