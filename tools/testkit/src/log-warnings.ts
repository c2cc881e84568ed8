import assert from 'node:assert/strict';

/** A process whose log can be read, such as a `LocalProcess`. */
export interface LoggingProcess {
  readonly name: string;
  readLog(): string;
}

const WARNING = /^\{"level":"(?:warn|error|fatal)".*/gm;
/** A stalled event loop says only that the machine is busy. */
const STALL = /"event":"stalled"/;

/** Lists the warnings and errors in the JSON logs of brokers, coordinators and proxies. Other lines are ignored. */
export function listWarnings(processes: readonly LoggingProcess[]): string[] {
  return processes.flatMap((each) =>
    (each.readLog().match(WARNING) ?? [])
      .filter((line) => !STALL.test(line))
      .map((line) => `${each.name}: ${line}`),
  );
}

/**
 * Asserts that planned work has caused no warning or error.
 * @param expected Results of `listWarnings` that have another cause, such as an earlier fault.
 */
export function assertNoWarnings(
  processes: readonly LoggingProcess[],
  expected: readonly string[] = [],
): void {
  const isReadable = processes.some((each) => each.readLog().includes('{"level":"info"'));
  assert.ok(isReadable, 'no process has a JSON log');
  const warnings = listWarnings(processes).filter((line) => !expected.includes(line));
  if (warnings.length > 0) assert.fail(`a healthy system logged:\n${warnings.join('\n')}`);
}
