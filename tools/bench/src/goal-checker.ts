import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

/** How much worse than its recorded value a figure may be. Medians of five rounds vary by about a fifth. */
const TOLERANCE = 1.3;
const RECORDED_FOLDER = path.join(import.meta.dirname, '../recorded');

/**
 * Judges the figures of one benchmark, for all of which lower is better. Some goals have never been met, so a missed goal
 * fails the benchmark only if the figure has also regressed from the one in `recorded/<benchmark>.json`.
 */
export class GoalChecker {
  /** The missed goals, with their distance and whether they fail the benchmark. */
  readonly missed: string[] = [];
  readonly #file: string;
  readonly #recorded: Map<string, unknown>;
  readonly #isRecording = process.env['UPDATE_RECORDED'] === '1';
  #hasFailed = false;

  constructor(benchmark: string, folder: string = RECORDED_FOLDER) {
    this.#file = path.join(folder, `${benchmark}.json`);
    const recorded: unknown = JSON.parse(readFileSync(this.#file, 'utf8'));
    this.#recorded = new Map(Object.entries(recorded ?? {}));
  }

  /** Judges a performance figure, and returns it as a table cell. A figure that was not measured (NaN) misses its goal. */
  check(name: string, value: number, goal: number | null, digits = 2): string {
    const text = Number.isNaN(value) ? '' : value.toFixed(digits);
    if (goal === null) return text;
    if (this.#isRecording && Number.isFinite(value)) this.#recorded.set(name, Number(text));
    if (value <= goal) return text;
    const recorded = Number(this.#recorded.get(name));
    const isKnown = value <= recorded * TOLERANCE;
    this.#hasFailed ||= !isKnown;
    const distance = `${text}, which is ${(value / goal).toFixed(2)} times the goal of ${goal.toFixed(digits)}`;
    const history = Number.isNaN(recorded) ? 'not recorded' : `recorded: ${recorded}`;
    this.missed.push(`${isKnown ? 'missed' : 'FAILED'}: ${name}: ${distance} (${history})`);
    return `${text} (${isKnown ? 'missed' : 'failed'})`;
  }

  /** Fails the benchmark unless a count, such as that of errors, is 0. No recorded value excuses it. */
  requireNone(name: string, count: number): string {
    if (count === 0) return '0';
    this.#hasFailed = true;
    this.missed.push(`FAILED: ${name}: ${count}`);
    return `${count} (failed)`;
  }

  /** Prints the missed goals to stderr, and returns the exit code. With UPDATE_RECORDED=1, it saves the figures. */
  finish(): 0 | 1 {
    for (const line of this.missed) process.stderr.write(`${line}\n`);
    if (this.#isRecording)
      writeFileSync(this.#file, `${JSON.stringify(Object.fromEntries(this.#recorded), null, 2)}\n`);
    return this.#hasFailed ? 1 : 0;
  }
}
