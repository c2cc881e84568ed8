import { setTimeout as wait } from 'node:timers/promises';
import type { RespValue } from '@undermoon/resp';
import { getErrorMessage } from '@undermoon/runtime';
import { ClusterClient, slotTags, until } from '@undermoon/testkit';
import { SLOTS } from './plan.ts';

const PAUSE_MS = 400;
/** Longer than any stall, so that it ends only commands that hang. */
const TIMEOUT_MS = 45_000;
const WAIT = { timeoutMs: 2 * TIMEOUT_MS };
/** The limit of ioredis. */
const REDIRECTS_MAX = 16;
const REDIRECT_PAUSE_MS = 10;

const WORKLOADS: Record<string, (key: string, value: string) => string[][]> = {
  read: (key) => [['LLEN', key]],
  write: (key, value) => [['RPUSH', key, value]],
  transaction: (key, value) => [['MULTI'], ['RPUSH', key, value], ['LLEN', key], ['EXEC']],
  blocking: (key) => [['BLPOP', `${key}:empty`, '0.25']],
};

export interface ClientError {
  /** The client and the error. */
  readonly text: string;
  readonly isWrite: boolean;
  /** A value of `performance.now()`. */
  readonly startedAt: number;
}

export interface Observation {
  readonly errors: readonly ClientError[];
  readonly lostWrites: number;
  /** The duration of the slowest command. */
  readonly pauseMs: number;
}

/** Runs each workload on each slot and port. The clients follow redirects, and count everything else that fails. */
export class StrictClients {
  readonly #nodes: readonly string[];
  readonly #loops: Promise<void>[] = [];
  /** When each client's last successful command started. */
  readonly #succeededAt = new Map<string, number>();
  readonly #acknowledged = new Map<string, Set<string>>();
  readonly #errors: ClientError[] = [];
  #pauseMs = 0;
  #lastValue = 0;
  #isRunning = true;

  constructor(nodes: readonly string[], standaloneNodes: readonly string[]) {
    this.#nodes = nodes;
    for (const [port, seeds] of Object.entries({ cluster: nodes, standalone: standaloneNodes })) {
      for (const slot of seeds.length > 0 ? SLOTS : []) {
        const key = `{${slotTags()[slot]}}${port}`;
        this.#acknowledged.set(key, new Set());
        for (const [workload, build] of Object.entries(WORKLOADS)) {
          const client = new ClusterClient({ seeds, timeoutMs: TIMEOUT_MS }, this.#loops.length);
          this.#loops.push(
            this.#run(`${workload}, slot ${slot}, ${port} port`, client, key, build),
          );
        }
      }
    }
  }

  /** Waits until every client has completed a new command. */
  async untilServed(): Promise<void> {
    const since = performance.now();
    const isServed = (): boolean => {
      const [name] = [...this.#succeededAt].find(([, at]) => at < since) ?? [];
      if (name !== undefined) throw new Error(this.#errors.at(-1)?.text ?? name);
      return true;
    };
    await until('all clients are served', isServed, WAIT);
  }

  /** Returns what has happened since the last call. */
  async collect(): Promise<Observation> {
    await this.untilServed();
    const reader = new ClusterClient({ seeds: this.#nodes, timeoutMs: TIMEOUT_MS });
    let lostWrites = 0;
    for (const [key, values] of this.#acknowledged) {
      const expected = [...values];
      const read = (): Promise<unknown> => reader.send(key, ['LRANGE', key, '0', '-1']);
      const stored = new Set((await until(`${key} is readable`, read, WAIT)) as string[]);
      const lost = expected.filter((value) => !stored.has(value));
      for (const value of lost) values.delete(value);
      lostWrites += lost.length;
    }
    await reader.close();
    const pauseMs = this.#pauseMs;
    this.#pauseMs = 0;
    return { errors: this.#errors.splice(0), lostWrites, pauseMs };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  async #run(
    name: string,
    client: ClusterClient,
    key: string,
    build: (typeof WORKLOADS)[string],
  ): Promise<void> {
    this.#succeededAt.set(name, 0);
    await wait(Math.random() * PAUSE_MS);
    while (this.#isRunning) {
      const value = String(++this.#lastValue);
      const commands = build(key, value);
      const startedAt = performance.now();
      const error = await send(client, commands).catch(getErrorMessage);
      this.#pauseMs = Math.max(this.#pauseMs, performance.now() - startedAt);
      if (error === undefined) {
        this.#succeededAt.set(name, startedAt);
        if (commands.some(([command]) => command === 'RPUSH'))
          this.#acknowledged.get(key)?.add(value);
      } else {
        this.#errors.push({
          text: `${name}: ${error}`,
          isWrite: build !== WORKLOADS['read'],
          startedAt,
        });
      }
      await wait(PAUSE_MS);
    }
    await client.close();
  }
}

/** Returns the first error reply, if there is one. */
async function send(client: ClusterClient, commands: string[][]): Promise<string | undefined> {
  for (let redirects = 0; ; redirects++) {
    const [error] = (await client.pipeline(commands)).flatMap(listErrors);
    if (error?.startsWith('MOVED ') !== true || redirects === REDIRECTS_MAX) return error;
    await wait(redirects * REDIRECT_PAUSE_MS);
  }
}

function listErrors(reply: RespValue): string[] {
  if (reply.type === 'array') return reply.items.flatMap(listErrors);
  return reply.type === 'error' ? [reply.value] : [];
}
