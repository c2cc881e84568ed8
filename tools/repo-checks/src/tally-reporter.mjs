import { appendFileSync } from 'node:fs';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';

const SLOWEST_FILES = 10;

/**
 * Prints the slowest files of the slower tiers, and one closing line: "N passed, N failed[, N skipped]". If UNDERMOON_TEST_TALLY names a file, the three counts
 * and one line per failure are also appended to it, so that CI can summarize several runs at the end of its log.
 */
export default class TallyReporter {
  /**
   * @param {ReadonlyArray<import('vitest/node').TestModule>} modules
   * @param {ReadonlyArray<import('vitest/node').SerializedError>} unhandledErrors
   */
  onTestRunEnd(modules, unhandledErrors) {
    const failures = unhandledErrors.map((error) => describeFailure('unhandled error', error));
    let passed = 0;
    let skipped = 0;
    for (const module of modules) {
      const file = path.relative('', module.moduleId);
      for (const suite of [module, ...module.children.allSuites()]) {
        const [error] = suite.errors();
        if (error !== undefined) failures.push(describeFailure(file, error));
      }
      for (const test of module.children.allTests()) {
        const { state, errors } = test.result();
        if (state === 'passed') passed += 1;
        else if (state !== 'failed') skipped += 1;
        else failures.push(describeFailure(`${file} > ${test.fullName}`, errors[0]));
      }
    }
    if (/full|timed|long/.test(process.env['UNDERMOON_TEST_TIERS'] ?? ''))
      console.log(describeSlowest(modules));
    const tallyFile = process.env['UNDERMOON_TEST_TALLY'];
    const lines = [`${passed} ${failures.length} ${skipped}`, ...failures];
    if (tallyFile) appendFileSync(tallyFile, `${lines.join('\n')}\n`);
    const skips = skipped > 0 ? `, ${skipped} skipped` : '';
    // Print on exit, so that this line follows the default reporter's summary.
    process.on('exit', () => console.log(`${passed} passed, ${failures.length} failed${skips}`));
  }
}

/** @param {ReadonlyArray<import('vitest/node').TestModule>} modules */
function describeSlowest(modules) {
  const rows = modules
    .map((module) => {
      const { collectDuration, duration } = module.diagnostic();
      return { file: path.relative('', module.moduleId), ms: collectDuration + duration };
    })
    .toSorted((a, b) => b.ms - a.ms)
    .slice(0, SLOWEST_FILES)
    .map(({ file, ms }) => `${(ms / 1000).toFixed(1).padStart(7)} s  ${file}`);
  return ['Slowest files, including their imports:', ...rows].join('\n');
}

/** @param {string} name @param {import('vitest/node').SerializedError | undefined} error */
function describeFailure(name, error) {
  const frames = (error?.stacks ?? []).slice(0, 3).map(({ file, line }) => ` at ${file}:${line}`);
  const message = `${error?.message.slice(0, 500)}${describeValues(error)}${frames.join('')}`;
  return `FAIL ${name}: ${message}`.replaceAll(/\s+/g, ' ');
}

/**
 * Returns the compared values, which the message of an assertion abbreviates.
 * @param {import('vitest/node').SerializedError | undefined} error
 */
function describeValues(error) {
  const diff = error?.['diff'];
  if (typeof diff !== 'string') return '';
  return ` (${stripVTControlCharacters(diff).replaceAll(/\s+/g, ' ').slice(0, 1500)})`;
}
