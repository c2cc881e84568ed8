import { setTimeout as wait } from 'node:timers/promises';
import { type RawClient, slotTags, within } from '@undermoon/testkit';
import { type Connect, connectToDatabase, type Dial } from '../databases.ts';
import type { Clients } from './clients.ts';

/** Spread so that every proxy has to forward some of them. Two are nearly always on one shard. */
const SLOTS = [1500, 5500, 5501, 9500, 13_500];
/** Number of writes to each list before a client waits for the replies. */
const PIPELINE_DEPTH = 10;
/** The writes of a pipeline are sent apart, so that a routing table can change between them. */
const PAUSE_MS = 10;
const RETRY_PAUSE_MS = 200;
const TIMEOUT_MS = 5000;
const PUSH_SCRIPT = "return redis.call('RPUSH', KEYS[1], ARGV[1])";

let instances = 0;

/**
 * Returns the first violation of a client's command order in its list, or `null` if there is none. Writes may be lost,
 * and one that has failed may take effect at any time.
 * @param list The final contents. The client has appended increasing numbers.
 * @param acknowledged The numbers whose writes succeeded.
 */
export function findReordering(
  list: readonly string[],
  acknowledged: ReadonlySet<number>,
): string | null {
  const values = list.map(Number).filter((value) => acknowledged.has(value));
  const index = values.findIndex((value, i) => value <= (values[i - 1] ?? -Infinity));
  return index < 0 ? null : `write ${values[index]} ran after write ${values[index - 1]}`;
}

/** Clients of the standalone ports that pipeline commands, scripts and transactions. Each appends to lists of its own. */
export class PipeliningClients {
  /** The numbers that were appended successfully to each list. */
  readonly #acknowledged = new Map<string, Set<number>>();
  readonly #connect: Connect;
  readonly #loops: Promise<void>[];
  #isRunning = true;

  /** Starts one client for each address. It waits for `restMs` after each pipeline. */
  constructor(addresses: readonly string[], database: number, dial?: Dial, restMs: number = 0) {
    instances += 1;
    this.#connect = connectToDatabase(database, TIMEOUT_MS, dial);
    this.#loops = addresses.map((address, index) => {
      const keys = SLOTS.map((slot) => `{${slotTags()[slot]}}pipeline:${instances}:${index}`);
      for (const key of keys) this.#acknowledged.set(key, new Set());
      return this.#run(address, keys, restMs);
    });
  }

  /** Stops the clients and waits for the commands in flight. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** Throws if acknowledged writes have changed their order, or if there are none. */
  async verify(reader: Pick<Clients, 'readList'>, timeoutMs: number): Promise<void> {
    const written = [...this.#acknowledged].filter(([, values]) => values.size > 0);
    if (written.length === 0) throw new Error('no pipelined write was acknowledged');
    for (const [key, values] of written) {
      const violation = findReordering(await reader.readList(key, timeoutMs), values);
      if (violation !== null) throw new Error(`${key}: ${violation}`);
    }
  }

  async #run(address: string, keys: readonly string[], restMs: number): Promise<void> {
    let connection: RawClient | null = null;
    let first = 0;
    while (this.#isRunning) {
      first += PIPELINE_DEPTH;
      try {
        connection ??= await this.#connect(address);
        connection.forgetReceived();
        await this.#sendPipeline(connection, keys, first);
        if (restMs > 0) await wait(restMs);
      } catch {
        // Any connection may fail during a fault.
        await connection?.close();
        connection = null;
        await wait(RETRY_PAUSE_MS);
      }
    }
    await connection?.close();
  }

  async #sendPipeline(
    connection: RawClient,
    keys: readonly string[],
    first: number,
  ): Promise<void> {
    const writes: Promise<boolean>[] = [];
    for (let value = first; value < first + PIPELINE_DEPTH; value += 1) {
      const groups = value % 3 === 0 ? [keys] : keys.map((key) => [key]);
      for (const group of groups) writes.push(this.#append(connection, group, value));
      await wait(PAUSE_MS);
    }
    const replied = await within('a pipeline', Promise.all(writes), TIMEOUT_MS);
    if (replied.includes(false)) throw new Error('the connection was closed');
  }

  /** Writes to several keys in one transaction. Resolves with `false` if the connection closes before the reply. */
  async #append(connection: RawClient, keys: readonly string[], value: number): Promise<boolean> {
    const name = value % 7 === 0 ? ['EVAL', PUSH_SCRIPT, '1'] : ['RPUSH'];
    const pushes = keys.map((key) => [...name, key, `${value}`]);
    const isTransaction = value % 4 === 0 || keys.length > 1;
    const commands = isTransaction ? [['MULTI'], ...pushes, ['EXEC']] : pushes;
    const replies = Promise.all(commands.map((args) => connection.command(...args)));
    const reply = (await replies.catch(() => [])).at(-1);
    const results = reply?.type === 'array' ? reply.items : [reply];
    for (const [i, key] of keys.entries())
      if (results[i]?.type === 'integer') this.#acknowledged.get(key)?.add(value);
    return reply !== undefined;
  }
}
