import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { isCoverageRun } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { ALLOCATION_LOADS } from '../src/allocation/allocation-loads.ts';
import { judgeAllocation, type AllocationVerdict } from '../src/allocation/allocation-verdict.ts';
import { measureAllocation } from '../src/allocation/measure-allocation.ts';
import { proxyFile, REPOSITORY } from '../src/programs.ts';

const KEY_COUNT = 1000;
/** Sends 500,000 pipelined or 50,000 unpipelined requests per load. */
const SHARE = 0.05;

async function measure(program: string, names: readonly string[]): Promise<AllocationVerdict[]> {
  const loads = ALLOCATION_LOADS.filter(({ name }) => names.includes(name));
  const plan = { program, loads, share: SHARE, hasSites: false, keyCount: KEY_COUNT };
  return (await measureAllocation({ ...plan, onProgress: () => undefined })).map(judgeAllocation);
}

/**
 * Matches the start of the proxy's per-command loop. Injecting into a function it calls would not work, because
 * fast paths skip some of them, such as the command name lookup.
 */
const EACH_COMMAND = /^( *while \(pos < length\d* && isAccepting\) \{)$/gm;

/** Builds a copy of the proxy that runs an extra statement for every command. */
async function withStatement(
  statement: string,
  work: (program: string) => Promise<void>,
): Promise<void> {
  const app = path.join(REPOSITORY, 'apps', 'undermoon-proxy');
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-allocation-'));
  // The proxy expects its manifest and dependencies in the parent of its own directory.
  for (const name of ['package.json', 'node_modules']) {
    symlinkSync(path.join(app, name), path.join(folder, name));
  }
  cpSync(path.join(app, 'dist'), path.join(folder, 'dist'), { recursive: true });
  const program = path.join(folder, 'dist', 'cli.js');
  const places = readdirSync(path.dirname(program))
    .filter((name) => name.endsWith('.js'))
    .map((name) => insertInto(path.join(path.dirname(program), name), statement))
    .reduce((sum, count) => sum + count, 0);
  try {
    expect(places).toBe(1);
    await work(program);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Inserts the statement and returns the number of insertions. */
function insertInto(file: string, statement: string): number {
  const source = readFileSync(file, 'utf8');
  const count = source.match(EACH_COMMAND)?.length ?? 0;
  if (count > 0) writeFileSync(file, source.replace(EACH_COMMAND, `$1 ${statement}`));
  return count;
}

// Pins processes to cores.
const canMeasure = process.platform === 'linux' && !isCoverageRun();

describe.runIf(canMeasure)('proxy allocations', { timeout: 600_000 }, () => {
  it('stay within the limits under every load', async () => {
    const verdicts = await measure(
      proxyFile(REPOSITORY),
      ALLOCATION_LOADS.map(({ name }) => name),
    );
    expect(verdicts).toHaveLength(ALLOCATION_LOADS.length);
    for (const { row, violations } of verdicts) {
      expect(row.allocatedBytes, row.load.name).toBeGreaterThan(0);
      expect(row.turns, row.load.name).toBeGreaterThan(0);
      expect(violations, row.load.name).toEqual([]);
    }
  });

  it('exceed the limit if every command allocates one small object', async () => {
    await withStatement('globalThis.wasted = { pos, isAccepting };', async (program) => {
      const [verdict] = await measure(program, ['get-64-p16']);
      expect(verdict?.violations).toEqual([expect.stringMatching(/^allocates/)]);
    });
  });

  it('exceed the limit if one command in ten leaks one small object', async () => {
    const leak = 'if ((globalThis.calls = (globalThis.calls ?? 0) + 1) % 10 === 0) ';
    const statement = `${leak} (globalThis.kept ??= []).push({ pos, isAccepting });`;
    await withStatement(statement, async (program) => {
      const [verdict] = await measure(program, ['get-64-p32']);
      expect(verdict?.violations).toContainEqual(expect.stringMatching(/^retains/));
    });
  });
});
