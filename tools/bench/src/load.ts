import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { BenchError } from './errors.ts';
import { findBenchmark } from './find-program.ts';
import { LatencyHistogram } from './latency-histogram.ts';
import { startProcess, type MeasuredProcess } from './measured-process.ts';
import type { RateJob, RateMessage } from './rate-job.ts';
import {
  benchmarkArguments,
  combineResults,
  parseBenchmarkCsv,
  type BenchmarkResult,
  type LoadPart,
} from './redis-benchmark.ts';

/** The port to send load to, and the cores that the load generator runs on. */
export interface LoadDestination {
  /** Only applications use it. Default: 127.0.0.1. */
  readonly host?: string;
  readonly port: number;
  readonly cores: string;
  /** Connects with TLS and trusts this CA. Default: plaintext. */
  readonly caFile?: string;
  /** The user that redis-benchmark logs in as. Default: no login. */
  readonly login?: { readonly user: string; readonly password: string };
  /** The database that redis-benchmark selects. Default: 0. */
  readonly database?: number;
  /** redis-benchmark discovers the masters and sends each request to the owner of its slot. */
  readonly isCluster?: boolean;
  /** Path of redis-benchmark or valkey-benchmark. Default: the one in PATH. */
  readonly benchmark?: string;
}

/** Runs one redis-benchmark per part concurrently, dividing the requests evenly. */
export async function flood(
  parts: readonly LoadPart[],
  requests: number,
  destination: LoadDestination,
): Promise<BenchmarkResult> {
  const share = Math.ceil(requests / parts.length);
  return combineResults(
    await Promise.all(parts.map((part) => runBenchmark(part, share, destination))),
  );
}

/** The result of a fixed-rate run. */
export interface RateResult {
  readonly latencies: LatencyHistogram;
  /** Fraction of requests that the generator sent late. */
  readonly lateShare: number;
}

/** Generates load at a fixed rate. Calls `onMeasuring` with the generator's PID after the warm-up. */
export async function offerRate(
  job: RateJob,
  cores: string,
  onMeasuring: (generatorPid: number) => void,
): Promise<RateResult> {
  const worker = startWorker('rate-worker.ts', [JSON.stringify(job)], cores);
  const lines = createInterface({ input: worker.child.stdout ?? process.stdin });
  const histogram = new LatencyHistogram();
  let errors = 0;
  let lateCount = 0;
  for await (const line of lines) {
    const message = JSON.parse(line) as RateMessage;
    if (message.kind === 'measuring') onMeasuring(worker.pid);
    else {
      histogram.add(message.histogram);
      errors += message.errors;
      lateCount += message.lateCount;
    }
  }
  await worker.stop();
  if (histogram.count === 0 || errors > 0) {
    throw new BenchError('LOAD_FAILED', `${errors} error replies; ${worker.output}`);
  }
  return { latencies: histogram, lateShare: lateCount / histogram.count };
}

/** Opens connections that each send one request and then stay idle until `stop` is called. */
export async function openIdleConnections(
  count: number,
  destination: LoadDestination,
): Promise<MeasuredProcess> {
  const worker = startWorker(
    'idle-worker.ts',
    [
      `${destination.port}`,
      `${count}`,
      ...(destination.caFile === undefined ? [] : [destination.caFile]),
    ],
    destination.cores,
  );
  const opened = once(worker.child.stdout ?? process.stdin, 'data');
  const ended = once(worker.child, 'exit').then(() => {
    throw new BenchError('LOAD_FAILED', `could not hold ${count} connections: ${worker.output}`);
  });
  ended.catch(() => undefined);
  await Promise.race([opened, ended]);
  return worker;
}

async function runBenchmark(
  part: LoadPart,
  requests: number,
  { port, cores, caFile, login, database, isCluster, benchmark = findBenchmark() }: LoadDestination,
): Promise<BenchmarkResult> {
  const tls = caFile === undefined ? [] : ['--tls', '--cacert', caFile];
  const auth = login === undefined ? [] : ['--user', login.user, '-a', login.password];
  const args = [...tls, ...auth, ...benchmarkArguments(part, port, requests)];
  if (database !== undefined) args.unshift('--dbnum', `${database}`);
  if (isCluster === true) args.unshift('--cluster');
  const { child } = startProcess({ command: benchmark, args, cores });
  let csv = '';
  let stderr = '';
  child.stdout?.on('data', (text: string) => (csv += text));
  child.stderr?.on('data', (text: string) => (stderr += text));
  await once(child, 'close');
  // In cluster mode, redirects and CLUSTERDOWN do not change the exit code.
  const isClean = child.exitCode === 0 && !`${stderr}${csv}`.includes('Error from server');
  const result = isClean ? parseBenchmarkCsv(csv) : null;
  if (result === null) {
    throw new BenchError('LOAD_FAILED', `redis-benchmark: ${stderr}${csv}`);
  }
  return result;
}

function startWorker(file: string, args: readonly string[], cores: string): MeasuredProcess {
  const path = fileURLToPath(new URL(file, import.meta.url));
  return startProcess({
    command: process.execPath,
    args: ['--conditions=@undermoon/source', path, ...args],
    cores,
    cwd: fileURLToPath(new URL('..', import.meta.url)),
  });
}
