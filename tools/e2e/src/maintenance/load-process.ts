import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { createInterface } from 'node:readline';
import { lastLines } from '../last-lines.ts';

/** Rounds that every client must complete to show that it works. They cover each of its keys. */
const PROOF_ROUNDS = 64;
const FAILURES_SHOWN = 8;
const PROOF_TIMEOUT_MS = 60_000;
/** node-redis gets no `MOVING`, and does not resend the commands of its four workers that cross a proxy's close. */
const CROSSED_CLOSE = /^standalone\S* failed SocketClosedUnexpectedlyError/;
const CROSSED_PER_CLOSE_MAX = 4;

/** The command that starts the load program of one client library. */
export interface LoadProgram {
  readonly library: string;
  readonly argv: readonly [string, ...string[]];
}

/**
 * A running load program. For each input line `<name> <host:port>` it opens a client with default settings: a cluster
 * client if the name is `cluster`, and otherwise a standalone one. After each round of writes and reads it prints
 * `<name> ok` or `<name> failed <reason>`. It exits when its input ends.
 */
export class LoadProcess {
  readonly #library: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #events = new EventEmitter();
  readonly #rounds = new Map<string, number>();
  readonly #failures = new Map<string, number>();
  #log = '';

  constructor({ library, argv: [file, ...args] }: LoadProgram) {
    this.#library = library;
    this.#child = spawn(file, args);
    this.#child.stderr.on('data', (chunk: Buffer) => (this.#log += chunk.toString()));
    // A program that has crashed is reported by `takeFailures`.
    this.#child.stdin.on('error', () => undefined);
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      const [name = '', result] = line.split(' ');
      if (result !== 'ok') this.#failures.set(line, (this.#failures.get(line) ?? 0) + 1);
      this.#rounds.set(name, (this.#rounds.get(name) ?? 0) + 1);
      this.#events.emit('round');
    });
  }

  /** Opens another client and waits until it is under load. */
  async addClient(name: string, address: string): Promise<void> {
    this.#rounds.set(name, 0);
    this.#child.stdin.write(`${name} ${address}\n`);
    await this.#waitForProgress();
  }

  /** Waits until every client has made progress. Returns the names of those that did not in time. */
  async #waitForProgress(): Promise<string[]> {
    for (const name of this.#rounds.keys()) this.#rounds.set(name, 0);
    const findStalled = (): string[] =>
      [...this.#rounds].flatMap(([name, count]) => (count < PROOF_ROUNDS ? [name] : []));
    const signal = AbortSignal.timeout(PROOF_TIMEOUT_MS);
    while (findStalled().length > 0 && !signal.aborted) {
      await once(this.#events, 'round', { signal }).catch(() => undefined);
    }
    return findStalled();
  }

  /**
   * Waits for progress, and returns the failures since the last call.
   * @param closeCount How many proxies have closed the connections of their standalone clients since then.
   */
  async takeFailures(closeCount = 0): Promise<string[]> {
    const stalled = await this.#waitForProgress();
    for (const [line, count] of this.#failures) {
      if (!CROSSED_CLOSE.test(line) || count > CROSSED_PER_CLOSE_MAX * closeCount) continue;
      console.info(`  known: ${this.#library}: ${line} (${count} times)`);
      this.#failures.delete(line);
    }
    const failures = [
      ...[...this.#failures]
        .map(([line, count]) => `${line} (${count} times)`)
        .slice(0, FAILURES_SHOWN),
      ...stalled.map((name) => `${name} made no progress`),
    ];
    if (failures.length > 0 && this.#log !== '') failures.push(`log:\n${lastLines(this.#log)}`);
    this.#failures.clear();
    this.#log = '';
    return failures.map((failure) => `${this.#library}: ${failure}`);
  }

  stop(): void {
    this.#child.kill('SIGKILL');
  }
}
