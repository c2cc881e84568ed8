// A test file's name decides its tier. See "Tests" in CONTRIBUTING.md.
import { execFileSync } from 'node:child_process';

/** The pattern of a package's unit tests. */
export const UNIT_TESTS = '{src,web}/**/*.test.ts';

const TIER_PATTERNS: Readonly<Record<string, readonly string[]>> = {
  unit: [UNIT_TESTS],
  smoke: ['test/**/*.smoke.test.ts'],
  full: ['test/**/!(*.smoke|*.timed|*.long|*.drill|*.browser|docs|*-docs|readme).test.ts'],
  docs: ['test/**/{docs,*-docs,readme}.test.ts'],
  timed: ['test/**/*.timed.test.ts'],
  // Randomized tests run again with a random seed and more iterations.
  long: ['test/**/*.long.test.ts', 'test/**/*fuzz.test.ts'],
  drill: ['test/**/*.drill.test.ts'],
  browser: ['test/**/*.browser.test.ts'],
};

/**
 * Returns the patterns of the test files in the tiers that UNDERMOON_TEST_TIERS names (comma-separated). Defaults to all
 * tiers, so that any file can be run by name.
 */
export function listTestPatterns(): string[] {
  const known = Object.keys(TIER_PATTERNS);
  const tiers = process.env['UNDERMOON_TEST_TIERS']?.split(',') ?? known;
  const repeated =
    tiers.includes('long') && !tiers.includes('unit') ? listRandomizedUnitTests() : [];
  const own = tiers.flatMap((tier) => {
    const patterns = TIER_PATTERNS[tier];
    if (patterns !== undefined) return patterns;
    throw new Error(`Unknown tier "${tier}" in UNDERMOON_TEST_TIERS. Use ${known.join(', ')}.`);
  });
  return [...own, ...repeated];
}

/** Lists the unit tests that draw random inputs, by their paths inside their packages. */
function listRandomizedUnitTests(): string[] {
  const args = [
    'grep',
    '--untracked',
    '-lE',
    'fast-check|chooseSeed|sizeForTier',
    '*/src/*.test.ts',
    '*/web/*.test.ts',
  ];
  const files = execFileSync('git', args, { cwd: import.meta.dirname, encoding: 'utf8' });
  return files
    .trim()
    .split('\n')
    .map((file) => file.split('/').slice(2).join('/'));
}
