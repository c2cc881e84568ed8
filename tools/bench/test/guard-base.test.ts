import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findBase } from '../src/guard/guard-base.ts';

let root: string;
let repository: string;

beforeEach(() => {
  root = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-guard-'));
  repository = path.join(root, 'repository');
  mkdirSync(repository);
});
afterEach(() => rmSync(root, { recursive: true }));

function git(...args: readonly string[]): string {
  const author = ['-c', 'user.name=t', '-c', 'user.email=t@example.org'];
  const options = { cwd: repository, encoding: 'utf8', stdio: 'pipe' } as const;
  return execFileSync('git', [...author, ...args], options).trim();
}

/** Writes a file and commits it; returns the commit. */
function commit(file: string, text: string): string {
  mkdirSync(path.dirname(path.join(repository, file)), { recursive: true });
  writeFileSync(path.join(repository, file), text);
  git('add', '.');
  git('commit', '--quiet', '-m', text);
  return git('rev-parse', 'HEAD');
}

const SOURCE = 'packages/resp/src/scan.ts';

function pin(ref: string): void {
  commit('tools/bench/baseline.json', JSON.stringify({ commit: ref }));
}

describe('findBase', () => {
  let ref: string;

  beforeEach(() => {
    git('init', '--quiet');
    ref = commit(SOURCE, 'first');
    pin(ref);
  });

  it('keeps the pinned commit when code and published results change', () => {
    commit(SOURCE, 'second');
    commit('docs/measurements.md', 'new');
    expect(findBase(repository, '')).toEqual({ kind: 'commit', ref, hasChanges: true });
  });

  it('prefers an override', () => {
    const second = commit(SOURCE, 'second');
    expect(findBase(repository, second.slice(0, 8))).toMatchObject({ ref: second });
    expect(findBase(repository, 'no-such-branch')).toEqual({
      kind: 'unavailable',
      reason: 'the baseline no-such-branch is not in this clone',
    });
  });

  it('counts uncommitted changes, but not docs or tests', () => {
    commit('packages/resp/README.md', 'prose');
    commit('packages/resp/src/scan.test.ts', 'a test');
    expect(findBase(repository, undefined)).toMatchObject({ hasChanges: false });
    writeFileSync(path.join(repository, SOURCE), 'changed');
    expect(findBase(repository, undefined)).toMatchObject({ hasChanges: true });
  });

  it('reports a shallow clone that lacks the baseline', () => {
    git('clone', '--quiet', '--depth', '1', `file://${repository}`, path.join(root, 'shallow'));
    expect(findBase(path.join(root, 'shallow'), undefined)).toEqual({
      kind: 'unavailable',
      reason: `the baseline ${ref} is not in this clone; run \`git fetch --unshallow\``,
    });
  });

  it('rejects a baseline that could move', () => {
    pin('main');
    expect(() => findBase(repository, undefined)).toThrow('must be a full commit hash');
  });
});
