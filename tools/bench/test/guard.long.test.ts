import {
  cpSync,
  globSync,
  mkdtempDisposableSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { findInPath } from '../src/find-program.ts';
import { judgeCosts, type Costs } from '../src/guard/guard-verdict.ts';
import { GUARD_WORKLOADS } from '../src/guard/guard-workloads.ts';
import { measureCosts } from '../src/guard/measure-costs.ts';
import { REPOSITORY } from '../src/programs.ts';
import { selectByName } from '../src/workloads.ts';

const HAS_VALGRIND = findInPath('valgrind') !== null;
const OPTIONS = { timeout: 600_000, repeats: Number(process.env['GUARD_REPEATS'] ?? 0) };
const APP = 'apps/undermoon-proxy';
/** A statement of the fast path, and about 5% more work for each command. */
const HOT_LINE = 'if (--sampler.countdown === 0)';
const WASTE = 'for (let i = 0; i < 40; i++) routed.keyEnd = Math.imul(routed.keyEnd, 31) >> 2;';

/** Copies the proxy's build into a folder, and makes it slower. */
function plantLoss(checkout: string): void {
  const [from, to] = [path.join(REPOSITORY, APP), path.join(checkout, APP)];
  cpSync(path.join(from, 'dist'), path.join(to, 'dist'), { recursive: true });
  cpSync(path.join(from, 'package.json'), path.join(to, 'package.json'));
  symlinkSync(path.join(from, 'node_modules'), path.join(to, 'node_modules'));
  for (const file of globSync(path.join(to, 'dist/*.js')))
    writeFileSync(file, readFileSync(file, 'utf8').replace(HOT_LINE, WASTE + HOT_LINE));
}

describe.skipIf(!HAS_VALGRIND)('in upstream mode', () => {
  const workloads = selectByName(GUARD_WORKLOADS, ['upstream-get-p16']);
  let base: Costs;

  async function judge(checkout: string): Promise<string> {
    const costs = await measureCosts(checkout, workloads);
    process.stderr.write(`${JSON.stringify({ checkout, base, costs })}\n`);
    return judgeCosts(base, costs).outcome;
  }

  beforeAll(async () => {
    base = await measureCosts(REPOSITORY, workloads);
  }, OPTIONS.timeout);

  it('passes the same build', OPTIONS, async () => {
    expect(await judge(REPOSITORY)).toBe('passed');
  });

  it('fails a build that does 5% more', OPTIONS, async () => {
    using folder = mkdtempDisposableSync(path.join(tmpdir(), 'undermoon-planted-'));
    plantLoss(folder.path);
    expect(await judge(folder.path)).toBe('failed');
  });
});

it.skipIf(!HAS_VALGRIND)('finds a steady cost for every workload', OPTIONS, async () => {
  const costs = await measureCosts(REPOSITORY, GUARD_WORKLOADS);
  process.stderr.write(`${JSON.stringify(costs)}\n`);
  expect(GUARD_WORKLOADS.filter(({ name }) => !costs[name])).toEqual([]);
});
