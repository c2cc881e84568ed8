import { spawnSync } from 'node:child_process';
import { findEngine } from '@undermoon/testkit';
import { findBenchmark } from './find-program.ts';
import { REPOSITORY } from './programs.ts';

/** Versions of the measured software. */
export interface Versions {
  readonly node: string;
  readonly redis: string;
  readonly redisBenchmark: string;
  /** `null` if nutcracker was not measured. */
  readonly nutcracker: string | null;
  /** The commit hash, followed by "+" if there are uncommitted changes. */
  readonly undermoon: string;
}

export function readVersions(
  nutcracker: string | null,
  benchmark: string = findBenchmark(),
): Versions {
  const { path, argv0 } = findEngine();
  return {
    node: process.version.slice(1),
    redis: readVersion(path, ['--version'], argv0),
    redisBenchmark: readVersion(benchmark, ['--version']),
    nutcracker: nutcracker === null ? null : readVersion(nutcracker, ['--version']),
    undermoon: commit(),
  };
}

/** Runs a program and returns the first version number that it prints. */
export function readVersion(
  program: string,
  args: readonly string[],
  argv0: string = program,
): string {
  const { stdout, stderr } = spawnSync(program, args, { argv0, encoding: 'utf8' });
  return /\d+\.\d+\.\d+/.exec(`${stdout}${stderr}`)?.[0] ?? 'unknown';
}

function commit(): string {
  const git = (...args: readonly string[]): string => {
    return spawnSync('git', args, { cwd: REPOSITORY, encoding: 'utf8' }).stdout.trim();
  };
  const isChanged = git('status', '--porcelain', '--', 'packages', 'apps') !== '';
  return `${git('rev-parse', '--short=12', 'HEAD')}${isChanged ? '+' : ''}`;
}
