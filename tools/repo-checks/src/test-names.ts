import { problem, type Problem } from './problem.ts';

const TEST_FILE = /\.(test|spec)\.[cm]?[jt]sx?$/;
/** What the patterns in vitest.tiers.ts match. A tier's suffix has no effect outside `test/`. */
const RUN_BY_A_TIER =
  /^[^/]+\/[^/]+\/(test\/.*|(src|web)\/.*(?<!\.(smoke|timed|long|drill)))\.test\.ts$/;

/** Finds a test file of a package that no tier runs, or that runs in another tier than its name says. */
export function checkTestName(path: string): Problem[] {
  return TEST_FILE.test(path) && !RUN_BY_A_TIER.test(path)
    ? [problem(path, 'is not named like the tests of any tier: see "Tests" in CONTRIBUTING.md')]
    : [];
}
