import { Buffer } from 'node:buffer';
import { randomInt } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';

import { hasVectorWrites } from '@undermoon/cluster-meta';
import { isInternalKey } from '@undermoon/migration/internal';
import {
  encodeCommand,
  getReplyItems,
  getReplyText,
  parseInfo,
  type RespValue,
} from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { getErrorMessage, requireDefined } from '@undermoon/runtime';
import { parseKeyCounts, toClientDatabase } from '@undermoon/slots/internal';

import { digestKey, type KeyDigest, scanPages } from '../import/key-digest.ts';
/** What is read from one master at most. Values are read in pages, so no command takes long. */
const LIMITS = {
  keys: 10_000,
  bytes: 64 * 1024 * 1024,
  valueBytes: 4 * 1024 * 1024,
  vectorElements: 1000,
  ms: 20_000,
};
export const CONCURRENT_KEYS_MAX = 64;
/** The types whose values are compared. The DUMP of any other type can differ between equal values. */
const COMPARABLE_TYPE = /^(?:string|list|set|zset|hash|stream|vectorset)$/;

/** A key of a master. */
export interface SampledKey {
  readonly key: Buffer;
  /** `null` if its value is not compared. A string is the error from reading it, as when it changed meanwhile. */
  readonly digest: KeyDigest | string | null;
  /** For a vector set, the elements that the digest covers. */
  readonly vectorElements?: readonly Buffer[] | undefined;
}

/** Some keys of a master. */
export interface KeySample {
  /** By the server's database and the latin1 name. */
  readonly databases: ReadonlyMap<number, ReadonlyMap<string, SampledKey>>;
  /** True if these are all of its keys. */
  readonly isComplete: boolean;
}

interface Batch {
  readonly commands: Buffer[];
  readonly replies: Promise<readonly ControlResult[]>;
}

/** Reads keys from a master or the scratch server. Its methods throw if there is an error reply or none. */
export class KeyReader {
  readonly #client: RedisControlClient;
  #hasFieldExpiry: Promise<boolean> | null = null;
  #batch: Batch | null = null;

  /** @param client Must be connected. It is never reconnected, which would undo SELECT. */
  constructor(client: RedisControlClient) {
    this.#client = client;
  }

  async call(name: string, ...args: (string | Uint8Array)[]): Promise<RespValue> {
    const command = encodeCommand([name, ...args]);
    const batch = (this.#batch ??= this.#startBatch());
    const index = batch.commands.push(command) - 1;
    const reply = requireDefined((await batch.replies)[index]);
    if (reply.ok) return reply.value;
    throw new Error(`${name} failed: ${reply.message}`);
  }

  /** Concurrent reads share one write and one timer, which cost more than their commands. */
  #startBatch(): Batch {
    const commands: Buffer[] = [];
    const replies = setImmediate().then(() => {
      this.#batch = null;
      return this.#client.requestAll(Buffer.concat(commands), commands.length);
    });
    return { commands, replies };
  }

  async fetchInfo(...sections: string[]): Promise<ReadonlyMap<string, string>> {
    return parseInfo(getReplyText(await this.call('INFO', ...sections)) ?? '');
  }

  /** Returns the number of keys in each of the server's databases that clients use. */
  async countKeys(): Promise<ReadonlyMap<number, number>> {
    const info = await this.fetchInfo('keyspace');
    return parseKeyCounts(info, (one) => (toClientDatabase(one) === null ? null : one));
  }

  /** Selects a database, and yields its clients' keys from a cursor to the end. */
  async *scan(database: number, from = 0, ...filter: string[]): AsyncGenerator<Buffer[]> {
    await this.call('SELECT', `${database}`);
    for await (const page of scanPages(this, ['SCAN'], { from, filter }))
      yield page.filter((key) => !isInternalKey(key.toString('latin1')));
  }

  async digest({ key, vectorElements }: Omit<SampledKey, 'digest'>): Promise<KeyDigest> {
    this.#hasFieldExpiry ??= this.call('COMMAND', 'INFO', 'HPEXPIRETIME').then(
      (reply) => getReplyItems(reply)[0]?.type === 'array',
    );
    const hasFieldExpiry = await this.#hasFieldExpiry;
    return digestKey(this, key, { hasExpireTime: true, hasFieldExpiry, vectorElements });
  }
}

/** Reads the vector sets of a master, and then other keys, until it reaches a limit. Each call chooses other keys. */
export async function sampleKeys(reader: KeyReader, signal?: AbortSignal): Promise<KeySample> {
  const counts = await reader.countKeys();
  const total = [...counts.values()].reduce((sum, count) => sum + count, 0);
  const databases = new Map([...counts.keys()].map((one) => [one, new Map<string, SampledKey>()]));
  const budget = { keys: LIMITS.keys, bytes: LIMITS.bytes, deadline: 0 };
  /** Resolves with `true` if it has reached the end of the database. */
  const read = async (
    database: number,
    keysMax: number,
    ...scan: [number, ...string[]]
  ): Promise<boolean> => {
    const found = databases.get(database) ?? new Map<string, SampledKey>();
    const isOver = (): boolean =>
      found.size >= keysMax || budget.keys <= 0 || performance.now() > budget.deadline;
    for await (const page of reader.scan(database, ...scan)) {
      const keys = page.filter((key) => !found.has(key.toString('latin1')));
      do {
        signal?.throwIfAborted();
        if (isOver()) return false;
        const batch = keys.splice(0, CONCURRENT_KEYS_MAX);
        budget.keys -= batch.length;
        for (const one of await Promise.all(batch.map((key) => readKey(reader, key, budget))))
          found.set(one.key.toString('latin1'), one);
      } while (keys.length > 0);
    }
    return true;
  };
  const startedAt = performance.now();
  if (hasVectorWrites(await reader.fetchInfo('server', 'commandstats'))) {
    budget.deadline = startedAt + LIMITS.ms / 2;
    for (const database of counts.keys()) await read(database, Infinity, 0, 'TYPE', 'vectorset');
  }
  budget.deadline = startedAt + LIMITS.ms;
  let isComplete = true;
  for (const [database, count] of counts) {
    const share = total < LIMITS.keys ? Infinity : Math.ceil((LIMITS.keys * count) / total);
    // Start at a random position, so that each sample has other keys. Any number is a valid SCAN cursor.
    if (share !== Infinity) await read(database, share, randomInt(2 ** 32));
    if (!(await read(database, share, 0))) isComplete = false;
  }
  return { databases, isComplete };
}

async function readKey(
  reader: KeyReader,
  key: Buffer,
  budget: { bytes: number },
): Promise<SampledKey> {
  try {
    const replies = [reader.call('TYPE', key), reader.call('MEMORY', 'USAGE', key)];
    const [type, usage] = (await Promise.all(replies)).map(getReplyText);
    const isVectorSet = type === 'vectorset';
    const bytes = isVectorSet ? Math.min(Number(usage), LIMITS.valueBytes) : Number(usage);
    if (!COMPARABLE_TYPE.test(type ?? '') || bytes > Math.min(LIMITS.valueBytes, budget.bytes))
      return { key, digest: null };
    budget.bytes -= bytes;
    const vectorElements = isVectorSet
      ? listBulks(await reader.call('VRANDMEMBER', key, `${LIMITS.vectorElements}`))
      : undefined;
    return { key, vectorElements, digest: await reader.digest({ key, vectorElements }) };
  } catch (error) {
    return { key, digest: getErrorMessage(error) };
  }
}

function listBulks(reply: RespValue): Buffer[] {
  return getReplyItems(reply).flatMap((item) =>
    item.type === 'bulk' ? [Buffer.from(item.value)] : [],
  );
}
