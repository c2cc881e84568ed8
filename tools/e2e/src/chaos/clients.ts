import { setTimeout as wait } from 'node:timers/promises';
import { ClusterClient, type RawClient, slotTags, until, within } from '@undermoon/testkit';
import type { Connect, Dial } from '../databases.ts';
import { connectToProxy } from './data-host.ts';
import { isAcknowledgedWrite, type Operation } from './history.ts';

export interface ClientsOptions {
  /** `host:port` of every node, including spares. */
  readonly nodes: readonly string[];
  /** Only proxies in the lab support another than 0, which is the default. */
  readonly database?: number;
  readonly dial?: Dial | undefined;
  /** The slot of each list in database 0. Default: eight slots, spread evenly. */
  readonly slots?: readonly [number, ...number[]];
  /** Pause between the writes of one client. Default: 100. */
  readonly writePauseMs?: number;
  /** Pause between the reads of one client, or `null` for no reads. Default: 300. */
  readonly readPauseMs?: number | null;
  /** Extra pause after a failure or a redirect, which keeps the load of the many idle clients low. Default: 200. */
  readonly retryPauseMs?: number;
  /** Timeout for connecting and for each reply. Default: 2000. */
  readonly timeoutMs?: number;
}

/** Selects acknowledged writes. */
export interface WriteFilter {
  /** Only writes that started after this `performance.now()` value. */
  readonly since: number;
  /** Only writes through this node. */
  readonly node?: string;
}

const SLOTS = [1024, 3072, 5120, 7168, 9216, 11_264, 13_312, 15_360] as const;

let instances = 0;

/**
 * Records a history for `checkHistory`. Each list has a writer and a reader on every node. They ignore redirects, so
 * they notice whenever two nodes serve the same slot, and they never resend a value.
 */
export class Clients {
  readonly keys: readonly [string, ...string[]];
  /** The completed operations on each list. */
  readonly histories: Map<string, Operation[]> = new Map();
  readonly #nodes: readonly string[];
  readonly #connect: Connect;
  /** Set if the clients connect as another proxy does. */
  readonly #isPeer: boolean;
  readonly #timeoutMs: number;
  readonly #retryPauseMs: number;
  readonly #loops: Promise<void>[] = [];
  #isRunning = true;
  #lastValue = 0;

  /** Starts the clients, with lists that no earlier instance has used. */
  constructor(options: ClientsOptions) {
    const {
      nodes,
      slots = SLOTS,
      writePauseMs = 100,
      readPauseMs = 300,
      timeoutMs = 2000,
    } = options;
    this.#nodes = nodes;
    this.#connect = connectToProxy(options.database ?? 0, timeoutMs, options.dial);
    this.#isPeer = (options.database ?? 0) !== 0;
    this.#timeoutMs = timeoutMs;
    this.#retryPauseMs = options.retryPauseMs ?? 200;
    instances += 1;
    const getKey = (slot: number): string => `{${slotTags()[slot]}}list:${instances}`;
    this.keys = [getKey(slots[0]), ...slots.slice(1).map(getKey)];
    for (const key of this.keys) {
      this.histories.set(key, []);
      for (const node of nodes) {
        this.#loops.push(this.#run(key, node, 'RPUSH', writePauseMs));
        if (readPauseMs !== null) this.#loops.push(this.#run(key, node, 'LLEN', readPauseMs));
      }
    }
  }

  /** Returns the first acknowledged write to a list that matches the filter. */
  findWrite(key: string, { since, node }: WriteFilter): Operation | undefined {
    return this.histories
      .get(key)
      ?.find(
        (write) =>
          write.startedAt > since &&
          isAcknowledgedWrite(write) &&
          (node ?? write.node) === write.node,
      );
  }

  /** Waits until each of the lists has acknowledged a write that starts after this call. */
  async untilWritable(timeoutMs: number, keys: readonly string[] = this.keys): Promise<void> {
    const since = performance.now();
    const isWritable = (): boolean => {
      const key = keys.find((one) => this.findWrite(one, { since }) === undefined);
      if (key !== undefined) throw new Error(`no node accepts writes to ${key}`);
      return true;
    };
    await until('writes succeed', isWritable, { timeoutMs });
  }

  /** Stops the clients and waits for the commands in flight. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** Reads a list from its master, following redirects. */
  async readList(key: string, timeoutMs: number): Promise<readonly string[]> {
    const client = new ClusterClient({
      seeds: this.#nodes,
      connect: this.#connect,
      timeoutMs: this.#timeoutMs,
    });
    const read = (): Promise<unknown> => client.send(key, ['LRANGE', key, '0', '-1']);
    try {
      return (await until(`${key} is readable`, read, { timeoutMs })) as readonly string[];
    } finally {
      await client.close();
    }
  }

  async #run(key: string, node: string, command: 'RPUSH' | 'LLEN', pauseMs: number): Promise<void> {
    let connection: RawClient | null = null;
    while (this.#isRunning) {
      const value = command === 'RPUSH' ? String((this.#lastValue += 1)) : null;
      const startedAt = performance.now();
      let outcome: Pick<Operation, 'length' | 'error'>;
      try {
        connection ??= await this.#connect(node);
        connection.forgetReceived();
        const request = connection.command(command, key, ...(value === null ? [] : [value]));
        const reply = await within('a reply', request, this.#timeoutMs);
        outcome =
          reply.type === 'integer'
            ? { length: Number(reply.value) }
            : { length: null, error: reply.type === 'error' ? reply.value : reply.type };
        // Without a fence, a proxy would go on redirecting a peer even after it has become the master.
        if (this.#isPeer && outcome.error?.startsWith('MOVED ') === true)
          await within('a fence', connection.command('UMCTL', 'FENCE'), this.#timeoutMs);
      } catch (error) {
        outcome = { length: null, error: String(error) };
        await connection?.close();
        connection = null;
      }
      this.histories
        .get(key)
        ?.push({ node, value, startedAt, endedAt: performance.now(), ...outcome });
      await wait(pauseMs + (outcome.length === null ? this.#retryPauseMs : 0));
    }
    await connection?.close();
  }
}
