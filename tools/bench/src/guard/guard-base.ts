import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';

/** The commit that the speed guard compares with. */
export type GuardBase =
  | {
      readonly kind: 'commit';
      readonly ref: string;
      /** Whether the proxy's sources in the working tree differ from those of the commit. */
      readonly hasChanges: boolean;
    }
  | { readonly kind: 'unavailable'; readonly reason: string };

const BASELINE_FILE = 'tools/bench/baseline.json';

/** The inputs of the undermoon-proxy build. */
const PROXY_SOURCES: readonly string[] = [
  ':(glob)packages/*/src/**',
  ':(glob)packages/*/package.json',
  'apps/undermoon-proxy/src',
  'apps/undermoon-proxy/package.json',
  'apps/undermoon-proxy/tsup.config.ts',
  'tsup.base.ts',
  'pnpm-lock.yaml',
  ':(exclude,glob)**/*.test.ts',
];

/**
 * Resolves the commit pinned in baseline.json, or `override` (UNDERMOON_BENCH_BASE) if that is not empty.
 * @throws If baseline.json is missing or does not contain a full commit hash.
 */
export function findBase(repository: string, override: string | undefined): GuardBase {
  const git = (...args: readonly string[]): string | null => {
    const { status, stdout } = spawnSync('git', args, { cwd: repository, encoding: 'utf8' });
    return status === 0 ? stdout.trim() : null;
  };
  const name = override === undefined || override === '' ? readBaseline(repository) : override;
  if (git('rev-parse', '--git-dir') === null) {
    return { kind: 'unavailable', reason: 'this is not a git checkout' };
  }
  const ref = git('rev-parse', '--verify', '--quiet', `${name}^{commit}`);
  if (ref === null) {
    const isShallow = git('rev-parse', '--is-shallow-repository') === 'true';
    const hint = isShallow ? '; run `git fetch --unshallow`' : '';
    return { kind: 'unavailable', reason: `the baseline ${name} is not in this clone${hint}` };
  }
  // Compares with the working tree, so uncommitted changes count too.
  const hasChanges = git('diff', '--quiet', ref, '--', ...PROXY_SOURCES) === null;
  return { kind: 'commit', ref, hasChanges };
}

function readBaseline(repository: string): string {
  const text = readFileSync(path.join(repository, BASELINE_FILE), 'utf8');
  const { commit } = JSON.parse(text) as { commit?: unknown };
  // A branch or tag name could move.
  if (typeof commit === 'string' && /^[0-9a-f]{40}$/.test(commit)) return commit;
  throw new Error(`${BASELINE_FILE}: "commit" must be a full commit hash`);
}
