import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { onProcessExit } from '@undermoon/testkit';
import { type UnitReport, readReport } from './unit-report.ts';

/** The suite listens on a port below its base port, so each concurrent worker needs its own range. */
const FIRST_PORT = 21_111;
const PORTS_EACH = 100;

/** Files that skip external servers because they change users. That is harmless here, where each file gets a new server. */
const ACL_UNITS: ReadonlySet<string> = new Set(['unit/acl', 'unit/acl-v2']);

/** Options for running one test file. */
export interface UnitRun {
  /** The Redis source directory. */
  readonly suite: string;
  /** The test file, such as `unit/type/list`. */
  readonly unit: string;
  /** Address of the server under test. */
  readonly address: string;
  /** Extra suite flags, such as `--cluster-mode`. */
  readonly flags: readonly string[];
  /** Names of tests to skip. */
  readonly skipped: readonly string[];
  /** Concurrent runs must use different worker numbers. */
  readonly worker: number;
  /** Timeout for a single test. */
  readonly stallSeconds: number;
  readonly timeLimitMs: number;
}

/** Runs one test file against a server. Kills it at the time limit, and the remaining tests count as failed. */
export async function runUnit(options: UnitRun): Promise<UnitReport> {
  const { suite, address, flags, skipped, worker, stallSeconds, timeLimitMs } = options;
  const unit = ACL_UNITS.has(options.unit) ? enableFirstBlock(suite, options.unit) : options.unit;
  const [host = '', port = ''] = address.split(':');
  const where = ['--host', host, '--port', port, '--single', unit];
  // With --durable, an unexpected error fails only the current test.
  const ports = ['--baseport', String(FIRST_PORT + PORTS_EACH * worker)];
  const limits = ['--durable', '--timeout', String(stallSeconds)];
  const skipArgs = skipped.flatMap((name) => ['--skiptest', name]);
  const argv = ['tests/test_helper.tcl', ...where, ...ports, ...limits, ...flags, ...skipArgs];
  const env = { ...process.env, TERM: 'dumb' };
  // Use a new process group, so that the suite's child process is killed with it.
  const child = spawn('tclsh', argv, {
    cwd: suite,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const stop = (): void => {
    if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, 'SIGKILL');
  };
  const unregister = onProcessExit(stop);
  const timer = setTimeout(stop, timeLimitMs);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  await once(child, 'close');
  clearTimeout(timer);
  unregister();
  // This happens, for example, if the suite's port is already in use.
  if (!output.includes(`Testing ${unit}`)) throw new Error(`the suite did not start: ${output}`);
  return readReport(output);
}

/**
 * Copies a test file so that its first `start_server` block runs against an external server, and returns the name of
 * the copy. The other blocks stay skipped, because they start Redis with an ACL file or with users in redis.conf.
 */
function enableFirstBlock(suite: string, unit: string): string {
  const copy = `external/${path.basename(unit)}`;
  const source = readFileSync(path.join(suite, 'tests', `${unit}.tcl`), 'latin1');
  mkdirSync(path.join(suite, 'tests', 'external'), { recursive: true });
  writeFileSync(
    path.join(suite, 'tests', `${copy}.tcl`),
    source.replace(' external:skip', ''),
    'latin1',
  );
  return copy;
}
