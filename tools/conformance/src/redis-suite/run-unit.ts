import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { onProcessExit } from '@undermoon/testkit';
import { type UnitReport, readReport } from './unit-report.ts';

/** The suite listens on a port below this one; each run beside another has its own. */
const FIRST_PORT = 21_111;
const PORTS_EACH = 100;

/** How one part of the suite is run. */
export interface UnitRun {
  /** The folder with the sources of Redis. */
  readonly suite: string;
  /** The name of a file of tests, such as `unit/type/list`. */
  readonly unit: string;
  /** Where the server is. */
  readonly address: string;
  /** What the suite is told about it, such as `--cluster-mode`. */
  readonly flags: readonly string[];
  /** Names of tests that are not run. */
  readonly skipped: readonly string[];
  /** Runs with different numbers do not disturb each other. */
  readonly worker: number;
  /** For how long it waits for a test to end. */
  readonly stallSeconds: number;
  readonly timeLimitMs: number;
}

/** Runs one file of tests against a server, and ends it when its time is over: what it had not tested by then counts as failed. */
export async function runUnit(options: UnitRun): Promise<UnitReport> {
  const { suite, unit, address, flags, skipped, worker, stallSeconds, timeLimitMs } = options;
  const [host = '', port = ''] = address.split(':');
  const where = ['--host', host, '--port', port, '--single', unit];
  // With --durable an unexpected error fails its test only, and the next one runs.
  const ports = ['--baseport', String(FIRST_PORT + PORTS_EACH * worker)];
  const limits = ['--durable', '--timeout', String(stallSeconds)];
  const leftOut = skipped.flatMap((name) => ['--skiptest', name]);
  const argv = ['tests/test_helper.tcl', ...where, ...ports, ...limits, ...flags, ...leftOut];
  const env = { ...process.env, TERM: 'dumb' };
  // A group of its own: the suite starts a second process, which is to end with it.
  const child = spawn('tclsh', argv, {
    cwd: suite,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const stop = (): void => {
    if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, 'SIGKILL');
  };
  const forget = onProcessExit(stop);
  const timer = setTimeout(stop, timeLimitMs);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  await once(child, 'close');
  clearTimeout(timer);
  forget();
  // For example because another run uses the port on which the suite listens.
  if (!output.includes(`Testing ${unit}`)) throw new Error(`the suite did not start: ${output}`);
  return readReport(output);
}
