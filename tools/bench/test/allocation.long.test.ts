// These test the measurement rather than the proxy.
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
import { describe, expect, it } from 'vitest';
import { REPOSITORY } from '../src/programs.ts';
import { canMeasure, measure } from './allocation-fixture.ts';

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

describe.runIf(canMeasure)('proxy allocations', { timeout: 600_000 }, () => {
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
