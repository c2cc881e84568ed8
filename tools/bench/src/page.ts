import { OTHER_CORES_MAX } from './disturbance.ts';
import { renderMarkdown } from './render.ts';
import type { Section } from './report.ts';
import type { ProxyReport } from './proxy-report.ts';
import type { Workload } from './workloads.ts';

/** Renders docs/internals/benchmarks.md. */
export function benchmarksPage(
  report: ProxyReport,
  workloads: readonly Workload[],
  sections: readonly Section[],
): string {
  return `# Benchmarks

${introduction(report)}

${METHOD}

${renderMarkdown(sections)}
## Workloads

| name | description |
| --- | --- |
${workloads.map(({ name, title }) => `| ${name} | ${title} |`).join('\n')}
`;
}

function introduction({ date, machine, versions, rounds, isQuick }: ProxyReport): string {
  const { cpu, cores, memoryBytes, system, kernel } = machine;
  const others = versions.nutcracker === null ? '' : `, nutcracker ${versions.nutcracker}`;
  return `\`pnpm bench proxy${isQuick ? ' --quick' : ''} --write\` wrote this page on ${date.slice(0, 10)}.

- Machine: ${cpu}, ${cores} cores, ${Math.round(memoryBytes / 2 ** 30)} GiB; ${system}, Linux ${kernel}
- Versions: undermoon ${versions.undermoon}, Node.js ${versions.node}, Redis ${versions.redis}${others}, redis-benchmark ${versions.redisBenchmark}
- Rounds: ${rounds}`;
}

const METHOD = `## Method

Figures are medians over all rounds, and ± is half their range. Ratios are computed within each round, and the median is
reported. Each round starts and warms up new processes, and measures all targets in rotating order. Compare only figures from
the same run.

- _Pinned_ means that the proxy has one core, and Redis and the load generator share another. _Free_ leaves scheduling to the kernel.
- µs per request is the user and system CPU time of all threads of the process.
- Full-speed runs use \`redis-benchmark\` with 100,000 random keys. undermoon and nutcracker use their default settings (two
  connections per Redis server and one, respectively). \`direct\` is Redis without a proxy, and \`redis-cluster\` is a one-node cluster.
- \`direct\` is limited by the single-threaded \`redis-benchmark\`, which shares its core with Redis. A proxy can be faster,
  because batching saves Redis system calls.
- A \`reconnect\` sample is 10,000 connections, to avoid exhausting ephemeral ports. If no target reaches that goal, not even
  \`direct\`, the ratio to nutcracker is judged instead.
- Fixed-rate runs send requests every 250 µs regardless of replies, and measure latency from the scheduled time, which avoids
  coordinated omission. Each sample has four slices, interleaved across the targets.
- Bytes per connection is the growth in resident memory per idle connection after one request, excluding kernel memory.
- A sample is _disturbed_ if other processes and the hypervisor used more than ${OTHER_CORES_MAX} of a core, or if the load generator
  could not sustain the fixed rate. Extra rounds replace disturbed samples and narrow down inconclusive rows.
- _Between_ is the confidence interval of the ratio (sign test, at most 3.5% on either side). A goal is judged when its limit
  is outside the interval, or when the interval is narrow enough to use the median. Otherwise, or with too few undisturbed
  samples, the result is inconclusive.
`;
