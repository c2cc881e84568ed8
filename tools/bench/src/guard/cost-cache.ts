// The costs of a commit depend only on the programs and on the method, so they are measured once.
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findEngine } from '@undermoon/testkit';
import { describeMachine } from '../machine.ts';
import { REPOSITORY } from '../programs.ts';
import type { Costs } from './guard-verdict.ts';
import type { GuardWorkload } from './guard-workloads.ts';

const FOLDER = path.join(REPOSITORY, 'node_modules/.cache/undermoon-bench');

/** Returns the stored costs of a commit, or stores those of `measure` if all of them are steady. */
export async function withCostCache(
  commit: string,
  workloads: readonly GuardWorkload[],
  measure: () => Promise<Costs>,
): Promise<Costs> {
  const key = hash('sha256', JSON.stringify([workloads, ...describeMethod()])).slice(0, 16);
  const file = path.join(FOLDER, `${commit}-${key}.json`);
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as Costs;
  const costs = await measure();
  mkdirSync(FOLDER, { recursive: true });
  if (!Object.values(costs).includes(null)) writeFileSync(file, JSON.stringify(costs));
  return costs;
}

function describeMethod(): string[] {
  const { cpu, system } = describeMachine();
  const sources = globSync(path.join(import.meta.dirname, '*.{ts,mjs}')).toSorted();
  return [
    cpu,
    system,
    process.version,
    ...['valgrind', findEngine().path].map((program) =>
      execFileSync(program, ['--version'], { encoding: 'utf8' }),
    ),
    ...sources.map((file) => readFileSync(file, 'utf8')),
  ];
}
