import { setTimeout as wait } from 'node:timers/promises';
import { seededRandom, type SeededRandom, SLOT_COUNT, slotTags, within } from '@undermoon/testkit';
import { getErrorMessage } from '@undermoon/runtime';
import { Cell, type Attempt, type FaultTimes } from './cell.ts';
import { CELL_KINDS } from './operation.ts';
import type { StockClient } from './stock-client.ts';

const VIOLATIONS_MAX = 20;

export interface WorkloadOptions {
  readonly client: StockClient;
  readonly seed: number;
  /** Prefix of all keys. Workloads on the same cluster need different ones. */
  readonly label: string;
  /** Number of cells, spread evenly over the slots. Default 320. */
  readonly cellCount?: number;
  /** Number of concurrent writers, each with its own cells. Default 4. */
  readonly workerCount?: number;
  /** Number of commands and pipelines that a worker sends at once. Default 16. */
  readonly batchSize?: number;
  /** Pause between batches, which limits the load on the machine. Default 5. */
  readonly paceMs?: number;
  /** Time within which a command must succeed or fail. Default 12,000. */
  readonly settleMs?: number;
}

export interface WorkloadStats {
  replies: number;
  errors: number;
  slowestMs: number;
  readonly errorTexts: Map<string, number>;
}

/**
 * Sends a mix of commands and pipelines through one client and checks each reply against a model. `violations` must
 * always stay empty, and `stats.errors` must stay 0 unless a fault is injected.
 */
export class Workload {
  readonly violations: string[] = [];
  readonly stats: WorkloadStats = { replies: 0, errors: 0, slowestMs: 0, errorTexts: new Map() };
  readonly cells: readonly Cell[];
  readonly #options: Required<WorkloadOptions>;
  #workers: Promise<void>[] = [];
  #isRunning = false;
  #rounds = 0;

  constructor(options: WorkloadOptions) {
    this.#options = {
      cellCount: 320,
      workerCount: 4,
      batchSize: 16,
      paceMs: 5,
      settleMs: 12_000,
      ...options,
    };
    this.cells = createCells(this.#options);
  }

  /** Starts the workers. */
  start(): void {
    this.#isRunning = true;
    this.#rounds += 1;
    const { workerCount, seed } = this.#options;
    this.#workers = Array.from({ length: workerCount }, (_, index) => {
      const random = seededRandom(seed).fork(`worker ${index}, round ${this.#rounds}`);
      return this.#work(index, random);
    });
  }

  /** Runs the workers for `durationMs`. */
  async runFor(durationMs: number): Promise<void> {
    this.start();
    await wait(durationMs);
    await this.pause();
  }

  /** Stops the workers and waits for commands in flight. */
  async pause(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#workers);
  }

  /** Tolerates errors and lost writes from now on, but not wrong data. */
  beginFault(): void {
    for (const cell of this.cells) cell.beginFault();
  }

  /**
   * Reads every cell after a fault and uses the values as the new baseline. Values that the fault cannot explain
   * are violations. The workload must be paused.
   * @returns The total number of lost acknowledged writes.
   */
  async adopt(times: FaultTimes): Promise<number> {
    await this.#readAll(this.#options.client, (cell, reply) => cell.adopt(reply, times));
    return this.cells.reduce((sum, { lostCount }) => sum + lostCount, 0);
  }

  /** Reads every cell and compares it with the model. The workload must be paused. */
  async verify(client: StockClient = this.#options.client): Promise<void> {
    await this.#readAll(client, (cell, reply) => {
      const now = performance.now();
      return cell.onReply({ operation: cell.read(), issuedAt: now }, reply, now);
    });
  }

  /** Formats the statistics as one line of text. */
  summary(): string {
    const { replies, errors, slowestMs, errorTexts } = this.stats;
    const texts = [...errorTexts].map(([text, count]) => `${count} x ${text}`).join('; ');
    const slowest = Math.round(slowestMs);
    return `${this.#options.client.name}: ${replies} replies, ${errors} errors${texts && ` (${texts})`}, slowest ${slowest} ms`;
  }

  async #readAll(
    client: StockClient,
    check: (cell: Cell, reply: unknown) => string | null,
  ): Promise<void> {
    const reads = this.cells.map(async (cell) => {
      const wrong = check(cell, await client.send(cell.key, cell.read().args));
      if (wrong !== null) this.#violate(wrong);
    });
    await within('all cells are read', Promise.all(reads), this.#options.settleMs);
  }

  async #work(index: number, random: SeededRandom): Promise<void> {
    const { workerCount, batchSize, paceMs } = this.#options;
    const own = this.cells.filter((_, number) => number % workerCount === index);
    while (this.#isRunning) {
      // Use each cell at most once per batch, so that commands on one key only overlap within a pipeline.
      const chosen = new Set(Array.from({ length: batchSize }, () => random.pick(own)));
      await Promise.all(
        [...chosen].map((cell) =>
          random.chance(0.2) ? this.#sendPipeline(cell, random) : this.#send(cell, random),
        ),
      );
      await wait(paceMs);
    }
  }

  async #send(cell: Cell, random: SeededRandom): Promise<void> {
    const operation = cell.choose(random);
    const send = (): Promise<unknown> => this.#options.client.send(cell.key, operation.args);
    await this.#settle(cell, [operation], async () => [await send()]);
  }

  async #sendPipeline(cell: Cell, random: SeededRandom): Promise<void> {
    const operations = Array.from({ length: 2 + random.int(4) }, () => cell.choose(random));
    const commands = operations.map(({ args }) => args);
    await this.#settle(cell, operations, () =>
      this.#options.client.sendPipeline(cell.key, commands),
    );
  }

  /** Sends the commands and reports each outcome to the cell, in order. */
  async #settle(
    cell: Cell,
    operations: readonly Attempt['operation'][],
    send: () => Promise<readonly unknown[]>,
  ): Promise<void> {
    const issuedAt = performance.now();
    const attempts = operations.map((operation) => ({ operation, issuedAt }));
    try {
      const text = operations.map(({ args }) => args.join(' ')).join(', ');
      const replies = await within(text, send(), this.#options.settleMs);
      const at = performance.now();
      for (const [index, attempt] of attempts.entries()) {
        const wrong = cell.onReply(attempt, replies[index], at);
        if (wrong !== null) this.#violate(wrong);
      }
      this.stats.replies += replies.length;
    } catch (error) {
      for (const attempt of attempts) cell.onNoReply(attempt);
      this.#countError(error);
    }
    this.stats.slowestMs = Math.max(this.stats.slowestMs, performance.now() - issuedAt);
  }

  #countError(error: unknown): void {
    const text = getErrorMessage(error);
    if (text.startsWith('did not settle within')) this.#violate(`hangs: ${text}`);
    // Addresses and slots differ from one error to the next.
    const kind = text.replaceAll(/\d+/g, 'N').slice(0, 100);
    this.stats.errors += 1;
    this.stats.errorTexts.set(kind, (this.stats.errorTexts.get(kind) ?? 0) + 1);
  }

  #violate(text: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(text);
  }
}

function createCells({ cellCount, label }: Required<WorkloadOptions>): readonly Cell[] {
  const tags = slotTags();
  return Array.from({ length: cellCount }, (_, index) => {
    const slot = Math.floor(((index + 0.5) * SLOT_COUNT) / cellCount);
    const kind = CELL_KINDS[index % CELL_KINDS.length] ?? 'text';
    return new Cell({ label, id: `c${index}` }, kind, tags[slot] ?? '');
  });
}
