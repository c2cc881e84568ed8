// Assigns every test file to exactly one tier. See "Tests" in CONTRIBUTING.md.
//
//   unit    src/**/*.test.ts: no Redis server                  pnpm test:unit, npm test
//   smoke   the files in SMOKE_TESTS                           npm test
//   full    every other file in test/                          npm run test:full
//   long    the files in LONG_TESTS                            npm run test:long
import { existsSync } from 'node:fs';
import path from 'node:path';

/** Must pass without root and with nothing installed but a Redis server. */
const SMOKE_TESTS = ['packages/proxy-core/test/data-plane.test.ts'];

/** Short forms of the long jobs, and anything else that does not fit the full tier's budget. */
const LONG_TESTS = ['tools/bench/test/smoke.test.ts'];

const TIERS = ['unit', 'smoke', 'full', 'long'];

/** The tiers named by UNDERMOON_TEST_TIERS (comma-separated). Defaults to all, so that any file can be run by name. */
export const selectedTiers: readonly string[] =
  process.env['UNDERMOON_TEST_TIERS']?.split(',') ?? TIERS;

for (const tier of selectedTiers) {
  if (!TIERS.includes(tier)) {
    throw new Error(`Unknown tier "${tier}" in UNDERMOON_TEST_TIERS. Use ${TIERS.join(', ')}.`);
  }
}

/**
 * Returns vitest's `include` and `exclude` patterns for the selected tiers.
 * @param projectDir Absolute path of a workspace package.
 */
export function selectTestFiles(projectDir: string): { include: string[]; exclude: string[] } {
  const include: string[] = [];
  const exclude: string[] = [];
  if (selectedTiers.includes('unit')) include.push('src/**/*.test.ts');
  if (selectedTiers.includes('full')) include.push('test/**/*.test.ts');
  for (const [tier, files] of Object.entries({ smoke: SMOKE_TESTS, long: LONG_TESTS })) {
    const ownFiles = files
      .map((file) => path.relative(projectDir, resolveTestFile(file)))
      .filter((file) => !file.startsWith('..'));
    (selectedTiers.includes(tier) ? include : exclude).push(...ownFiles);
  }
  return { include, exclude };
}

function resolveTestFile(file: string): string {
  const resolved = path.join(import.meta.dirname, file);
  if (!existsSync(resolved))
    throw new Error(`vitest.tiers.ts lists ${file}, which does not exist.`);
  return resolved;
}
