/** What the suite said about one file of tests. */
export interface UnitReport {
  /** How often a test of a name passed: names are used again. */
  readonly passed: ReadonlyMap<string, number>;
  /** Each failed test with what was expected. */
  readonly failed: readonly string[];
  /**
   * The test at which nothing moved any more, or that left a script running for ever or the server without memory;
   * null when there was none.
   */
  readonly stalledAt: string | null;
  /** Why it ended before its last test; null when it did not. */
  readonly brokenOff: string | null;
}

/** The suite says this of the test that runs when it gives up waiting. */
const STALLED = ' => (IN PROGRESS) ';
/** What a server says to later tests when one that failed did not tidy up. */
const SPOILT = /BUSY Redis|OOM command not allowed/;
const EVENT = /^\[(ok|err|exception|skip|ignore|done|testing|ready|\d+\/\d+ done)\]: /;

/** Reads what the suite prints. */
export function readReport(output: string): UnitReport {
  const passed = new Map<string, number>();
  const failed: string[] = [];
  let stalledAt: string | null = null;
  let brokenOff: string | null = null;
  // The text of a failure goes on until the next event; then the suite prints all failures again.
  let last: string[] = [];
  const end = (): void => {
    if (last.length > 0) failed.push(last.join('\n').trim());
    last = [];
  };
  for (const line of output.split('\n')) {
    const event = EVENT.exec(line);
    const rest = line.slice(event?.[0].length ?? 0);
    if (event !== null || line.trim() === 'The End') end();
    if (event?.[1] === 'ok') {
      const name = rest.replace(/ \(\d+ ms\)$/, '');
      passed.set(name, (passed.get(name) ?? 0) + 1);
    } else if (event?.[1] === 'err') last = [rest];
    else if (event?.[1] === 'exception') brokenOff = rest;
    else if (line.includes(STALLED)) stalledAt = line.split(STALLED)[1] ?? null;
    else if (event === null && last.length > 0) last.push(line);
  }
  end();
  stalledAt ??= spoilerIn(failed, brokenOff);
  return { passed, failed, stalledAt, brokenOff };
}

/** The last test that failed before the server refused others. */
function spoilerIn(failed: readonly string[], brokenOff: string | null): string | null {
  const first = [...failed, brokenOff ?? ''].findIndex((text) => SPOILT.test(text));
  const guilty = failed[Math.max(0, first - 1)];
  return first < 0 || guilty === undefined ? null : (guilty.split(' in tests/')[0] ?? null);
}

/** How many of the tests that passed in `reference` passed in `report`, too. */
export function countShared(reference: UnitReport, report: UnitReport): number {
  let shared = 0;
  for (const [name, count] of reference.passed) {
    shared += Math.min(count, report.passed.get(name) ?? 0);
  }
  return shared;
}

/** The tests that passed in `reference` and not in `report`, each with what the suite says about it. */
export function findMissing(
  reference: UnitReport,
  report: UnitReport,
): { readonly test: string; readonly why: string }[] {
  const rest = report.brokenOff ?? 'did not end, or was not run';
  return [...reference.passed]
    .filter(([test, count]) => (report.passed.get(test) ?? 0) < count)
    .map(([test]) => {
      const failure = report.failed.find((text) => text.startsWith(`${test} in `));
      return { test, why: failure?.slice(test.length).trim() ?? rest };
    });
}
