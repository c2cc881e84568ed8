import { appendFileSync } from 'node:fs';

/**
 * Prints one closing line: "N passed, N failed[, N skipped]". If UNDERMOON_TEST_TALLY names a file, the three counts
 * are also appended to it, so that CI can add up several runs.
 */
export default class TallyReporter {
  /**
   * @param {ReadonlyArray<import('vitest/node').TestModule>} modules
   * @param {ReadonlyArray<unknown>} unhandledErrors
   */
  onTestRunEnd(modules, unhandledErrors) {
    let passed = 0;
    let failed = unhandledErrors.length;
    let skipped = 0;
    for (const module of modules) {
      if (module.state() === 'failed' && module.errors().length > 0) failed += 1;
      for (const test of module.children.allTests()) {
        const { state } = test.result();
        if (state === 'passed') passed += 1;
        else if (state === 'failed') failed += 1;
        else skipped += 1;
      }
    }
    const tallyFile = process.env['UNDERMOON_TEST_TALLY'];
    if (tallyFile) appendFileSync(tallyFile, `${passed} ${failed} ${skipped}\n`);
    const skips = skipped > 0 ? `, ${skipped} skipped` : '';
    // Print on exit, so that this line follows the default reporter's summary.
    process.on('exit', () => console.log(`${passed} passed, ${failed} failed${skips}`));
  }
}
