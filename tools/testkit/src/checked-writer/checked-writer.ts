import { setTimeout as wait } from 'node:timers/promises';
import { ClusterClient, type ClusterClientOptions, CommandError } from '../cluster-client.ts';
import { SLOT_COUNT, slotTags } from '../key-slot.ts';
import { until, within } from '../until.ts';
import {
  checkCounter,
  checkList,
  checkRegister,
  type Operation,
  type Violation,
} from './history.ts';

/** A command that takes longer than this was blocked by a fault, even if it succeeds in the end. */
const SLOW_MS = 1500;
const ERROR_BACKOFF_MS = 20;
const KEY_TYPES = {
  RPUSH: 'list',
  INCR: 'counter',
  SET: 'register',
  DEL: 'register',
  GET: 'register',
};

/** The part of a client that the writer needs. `send` rejects on an error reply. */
export interface WriterClient {
  send(key: string, args: readonly string[]): Promise<unknown>;
}

export interface CheckedWriterOptions {
  /** Clients that the workers share, or options for one `ClusterClient` per worker. */
  readonly clients: readonly WriterClient[] | ClusterClientOptions;
  /** Prefix of all keys. Writers on the same cluster need different ones. */
  readonly prefix: string;
  /** Number of concurrent workers. Their keys are spread evenly over the slots. */
  readonly workers: number;
  /** The commands that each worker sends in turn. Default: RPUSH, INCR, SET, GET. */
  readonly commands?: readonly Operation['command'][];
  /** Number of keys of each type that a worker cycles through. Default 1. */
  readonly keysPerWorker?: number;
  /** Values are padded to this length. */
  readonly valueBytes?: number;
  /** Pause after each command. Default 0. */
  readonly paceMs?: number;
  /** A command fails if the client takes longer than this. Default: no limit. */
  readonly timeoutMs?: number;
  /** A write without a reply may take effect after later ones, as happens when a partition heals. */
  readonly allowLateWrites?: boolean;
}

interface SentCommand extends Operation {
  readonly key: string;
  readonly sentAt: number;
  readonly error: Error | null;
}

interface Worker {
  readonly client: WriterClient;
  readonly log: SentCommand[];
  inFlightSince: number;
}

/**
 * Writes to all parts of a cluster from its construction until `stop`, records every result, and
 * verifies afterwards that no acknowledged write was lost, duplicated or reordered and that no read
 * was stale. Times come from `performance.now()`.
 */
export class CheckedWriter {
  /** Number of acknowledged writes. */
  acknowledged = 0;
  readonly #options: CheckedWriterOptions;
  readonly #ownClients: ClusterClient[] = [];
  readonly #workers: readonly Worker[];
  readonly #running: Promise<unknown>;
  readonly #tags = slotTags();
  #faultEndedAt = -Infinity;
  #isStopped = false;

  constructor(options: CheckedWriterOptions) {
    this.#options = options;
    this.#workers = Array.from({ length: options.workers }, (_, index) => {
      return { client: this.#getClient(index), log: [], inFlightSince: Infinity };
    });
    this.#running = Promise.all(this.#workers.map((worker, index) => this.#run(worker, index)));
  }

  /** The longest chain of redirects that one of the writer's own clients has followed. */
  get maxRedirects(): number {
    return findMax(this.#ownClients.map((client) => client.maxRedirects));
  }

  /** Errors of commands that ended after `from`, except those sent during `duringFault`. */
  getErrors(from = 0): Error[] {
    return this.#listSince(from).flatMap(({ error, mayRepeat }) =>
      mayRepeat ? [] : (error ?? []),
    );
  }

  /** The highest latency among the commands that ended after `from`. */
  getMaxLatencyMs(from = 0): number {
    return findMax(this.#listSince(from).map(({ sentAt, endedAt }) => endedAt - sentAt));
  }

  /** The longest time between `from` and now in which some worker had no write acknowledged. */
  getLongestPauseMs(from: number): number {
    const pauses = this.#workers.flatMap(({ log }) => {
      const acks = log.filter((sent) => isAcknowledgedWrite(sent) && sent.endedAt > from);
      const times = [...acks.map(({ endedAt }) => endedAt), performance.now()];
      return times.map((time, index) => time - (times[index - 1] ?? from));
    });
    return findMax(pauses);
  }

  /** Time from `from` until every worker had written again and no command failed or was slow. */
  getOutageMs(from: number): number {
    const firstAcks = this.#workers.map(({ log }) => {
      return log.find((sent) => isAcknowledgedWrite(sent) && sent.sentAt >= from)?.endedAt ?? from;
    });
    return Math.max(this.#findRecoveryTime(from), ...firstAcks) - from;
  }

  /** Waits until the last `count` writes of every worker were sent after `from` and acknowledged. */
  async waitForWrites(from: number, timeoutMs: number, count = 1): Promise<void> {
    const isWriting = (): boolean => this.#workers.every(({ log }) => hasStreak(log, from, count));
    await until('all workers can write', isWriting, { timeoutMs, intervalMs: 20 });
  }

  /**
   * Waits until no command has failed or been slow for `stableMs`.
   * @returns The end of the last such command, or `from` if there was none since.
   */
  waitUntilStable(from: number, stableMs: number, timeoutMs: number): Promise<number> {
    const check = (): number | null => {
      const recoveredAt = this.#findRecoveryTime(from);
      const now = performance.now();
      const isWriting = ({ log, inFlightSince }: Worker): boolean =>
        now - inFlightSince <= SLOW_MS && hasStreak(log, recoveredAt, 1);
      return now - recoveredAt >= stableMs && this.#workers.every(isWriting) ? recoveredAt : null;
    };
    return until(`writes succeed for ${stableMs} ms`, check, { timeoutMs });
  }

  /** Commands sent while `fault` runs may fail, and may be executed twice by a client that retries. */
  async duringFault(fault: () => Promise<void>): Promise<void> {
    this.#faultEndedAt = Infinity;
    await fault();
    this.#faultEndedAt = performance.now();
  }

  /** Stops writing and waits for the commands in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Stops, reads every key and checks its history. Failed reads are retried for `retryMs`. */
  async findViolations(retryMs = 0): Promise<Violation[]> {
    await this.stop();
    const found = this.#workers.map(async ({ client, log }) => {
      const histories = new Map<string, SentCommand[]>();
      for (const sent of log) {
        if (histories.get(sent.key)?.push(sent) === undefined) histories.set(sent.key, [sent]);
      }
      const violations: Violation[][] = [];
      for (const [key, history] of histories) {
        const check = (): Promise<Violation[]> => this.#checkKey(client, key, history);
        const own = await until('the key can be read', check, { timeoutMs: retryMs }).catch(
          (error: unknown): Violation[] => [{ kind: 'unreadable', message: String(error), at: 0 }],
        );
        violations.push(own.map((one) => ({ ...one, message: `${key}: ${one.message}` })));
      }
      return violations.flat();
    });
    return (await Promise.all(found)).flat();
  }

  /** Like `findViolations`, but throws if there is any, or if hardly anything was written. */
  async verify(retryMs = 0): Promise<void> {
    const violations = await this.findViolations(retryMs);
    const examples = violations.slice(0, 3).map(({ kind, message }) => `${kind}: ${message}`);
    if (examples.length > 0) {
      throw new Error(`${violations.length} violations: ${examples.join('; ')}`);
    }
    if (this.acknowledged < this.#workers.length) {
      throw new Error(`only ${this.acknowledged} writes were acknowledged`);
    }
  }

  /** Stops and closes the writer's own clients. */
  async [Symbol.asyncDispose](): Promise<void> {
    const close = (): Promise<unknown> => Promise.all(this.#ownClients.map((one) => one.close()));
    // The first call interrupts commands in flight; the second closes connections opened meanwhile.
    await Promise.all([this.stop(), close()]);
    await close();
  }

  #getClient(index: number): WriterClient {
    const { clients } = this.#options;
    if ('seeds' in clients) this.#ownClients.push(new ClusterClient(clients, index));
    const client = 'seeds' in clients ? this.#ownClients[index] : clients[index % clients.length];
    if (client === undefined) throw new RangeError('a writer needs at least one client');
    return client;
  }

  async #run(worker: Worker, index: number): Promise<void> {
    const { prefix, workers, keysPerWorker = 1, paceMs = 0 } = this.#options;
    const { commands = ['RPUSH', 'INCR', 'SET', 'GET'] } = this.#options;
    const tag = this.#tags[Math.floor(((index + 0.5) * SLOT_COUNT) / workers)];
    for (let round = 0; ; round++) {
      const suffix = keysPerWorker === 1 ? `{${tag}}` : `${index}:${round % keysPerWorker}`;
      for (const command of commands) {
        if (this.#isStopped) return;
        const sent = await this.#send(worker, command, `${prefix}:${KEY_TYPES[command]}:${suffix}`);
        worker.log.push(sent);
        if (isAcknowledgedWrite(sent)) this.acknowledged += 1;
        if (paceMs > 0 || sent.error !== null) await wait(paceMs || ERROR_BACKOFF_MS);
      }
    }
  }

  async #send(worker: Worker, command: Operation['command'], key: string): Promise<SentCommand> {
    const { valueBytes = 0, timeoutMs } = this.#options;
    const hasValue = command === 'RPUSH' || command === 'SET';
    const value = hasValue ? `${worker.log.length}`.padEnd(valueBytes) : null;
    const args = value === null ? [command, key] : [command, key, value];
    const sentAt = performance.now();
    let outcome: Operation['outcome'] = 'acknowledged';
    let reply: string | null = null;
    let error: Error | null = null;
    worker.inFlightSince = sentAt;
    try {
      reply = toText(await within(`${command} ${key}`, worker.client.send(key, args), timeoutMs));
    } catch (cause) {
      error = cause instanceof Error ? cause : new Error(String(cause));
      outcome = cause instanceof CommandError && !cause.mayHaveExecuted ? 'rejected' : 'unknown';
    }
    worker.inFlightSince = Infinity;
    const mayRepeat = sentAt <= this.#faultEndedAt;
    const endedAt = performance.now();
    return { command, key, value, outcome, reply, error, sentAt, endedAt, mayRepeat };
  }

  async #checkKey(client: WriterClient, key: string, history: Operation[]): Promise<Violation[]> {
    const command = history[0]?.command;
    if (command === 'RPUSH') {
      const list = await client.send(key, ['LRANGE', key, '0', '-1']);
      return checkList(history, Array.isArray(list) ? list.map(String) : []);
    }
    const check = command === 'INCR' ? checkCounter : checkRegister;
    const final = toText(await client.send(key, ['GET', key]));
    return check(history, final, this.#options.allowLateWrites);
  }

  #listSince(from: number): SentCommand[] {
    return this.#workers.flatMap(({ log }) => {
      return log.slice(log.findLastIndex(({ endedAt }) => endedAt < from) + 1);
    });
  }

  #findRecoveryTime(from: number): number {
    const disrupted = this.#listSince(from).filter(
      ({ sentAt, endedAt, error }) => error !== null || endedAt - sentAt > SLOW_MS,
    );
    return Math.max(from, findMax(disrupted.map(({ endedAt }) => endedAt)));
  }
}

function isAcknowledgedWrite({ command, outcome }: Operation): boolean {
  return command !== 'GET' && outcome === 'acknowledged';
}

/** Checks that the log ends with `count` writes, all sent after `from`, without an error. */
function hasStreak(log: readonly SentCommand[], from: number, count: number): boolean {
  let writes = 0;
  for (let index = log.length - 1; writes < count; index--) {
    const sent = log[index];
    if (sent === undefined || sent.error !== null || sent.sentAt < from) return false;
    if (sent.command !== 'GET') writes += 1;
  }
  return true;
}

function toText(reply: unknown): string | null {
  if (reply === null) return null;
  return typeof reply === 'string' ? reply : JSON.stringify(reply);
}

/** `Math.max` for more numbers than fit into an argument list. */
function findMax(numbers: readonly number[]): number {
  return numbers.reduce((max, number) => Math.max(max, number), 0);
}
