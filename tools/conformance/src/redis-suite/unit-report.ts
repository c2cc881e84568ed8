/** The parsed output of the suite for one test file. */
export interface UnitReport {
  /** Pass count per test name. Names are not unique. */
  readonly passed: ReadonlyMap<string, number>;
  /** The failure message of each failed test. */
  readonly failed: readonly string[];
  /** The test that hung, left a script running or left the server out of memory, or `null` if there was none. */
  readonly stalledAt: string | null;
  /** The exception that aborted the file, or `null` if it ran to the end. */
  readonly abortReason: string | null;
}

/** Marks the running test in the suite's timeout report. */
const STALLED = ' => (IN PROGRESS) ';
/** Errors that later tests get when a failed test did not clean up. */
const LEFTOVER_STATE = /BUSY Redis|OOM command not allowed/;
const EVENT = /^\[(ok|err|exception|skip|ignore|done|testing|ready|\d+\/\d+ done)\]: /;

/** Parses the suite's output. */
export function readReport(output: string): UnitReport {
  const passed = new Map<string, number>();
  const failed: string[] = [];
  let stalledAt: string | null = null;
  let abortReason: string | null = null;
  // A failure message continues until the next event. After "The End" the suite repeats all failures.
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
    else if (event?.[1] === 'exception') abortReason = rest;
    else if (line.includes(STALLED)) stalledAt = line.split(STALLED)[1] ?? null;
    else if (event === null && last.length > 0) last.push(line);
  }
  end();
  stalledAt ??= findCulprit(failed, abortReason);
  return { passed, failed, stalledAt, abortReason };
}

/** Returns the last test that failed before the server began rejecting commands. */
function findCulprit(failed: readonly string[], abortReason: string | null): string | null {
  const first = [...failed, abortReason ?? ''].findIndex((text) => LEFTOVER_STATE.test(text));
  const culprit = failed[Math.max(0, first - 1)];
  return first < 0 || culprit === undefined ? null : (culprit.split(' in tests/')[0] ?? null);
}

/** Counts the tests that passed in both reports. */
export function countShared(reference: UnitReport, report: UnitReport): number {
  let shared = 0;
  for (const [name, count] of reference.passed) {
    shared += Math.min(count, report.passed.get(name) ?? 0);
  }
  return shared;
}

/** Returns the tests that passed in `reference` but not in `report`, with their failure messages. */
export function findMissing(
  reference: UnitReport,
  report: UnitReport,
): { readonly test: string; readonly why: string }[] {
  const rest = report.abortReason ?? 'did not finish or was not run';
  return [...reference.passed]
    .filter(([test, count]) => (report.passed.get(test) ?? 0) < count)
    .map(([test]) => {
      const failure = report.failed.find((text) => text.startsWith(`${test} in `));
      return { test, why: failure?.slice(test.length).trim() ?? rest };
    });
}
