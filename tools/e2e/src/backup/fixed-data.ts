import { createHash } from 'node:crypto';
import type { Redis } from 'ioredis';
import { getGroupKeys, GROUPS, REFERENCE_EXPIRY } from './recorded-writes.ts';

/** Valkey 9.1 takes a key named `fields` for the keyword of `HSETEX`. */
const HASH_KEY = '{fields}:hash';
const FIELD_TTL_MS = 30_000;
const LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

/** 2 MB of incompressible values. */
const STATIC_VALUES = Array.from({ length: 500 }, (_, index) =>
  createHash('shake128', { outputLength: 3000 }).update(`${index}`).digest('base64'),
);

/** Returns the database of `HASH_KEY`. Only a cluster with data in database 0 has a second one. */
export function getFieldsDatabase(database: number): number {
  return database === 0 ? 3 : database;
}

/** Returns the number of keys that `writeFixedData` creates in its database. */
export function countFixedKeys(database: number): number {
  return STATIC_VALUES.length + GROUPS.length + Number(getFieldsDatabase(database) === database);
}

/** Writes the keys `static:0` to `static:499`, always with the same values. */
export async function writeStaticKeys(client: Redis, database: number): Promise<void> {
  await client.select(database);
  await Promise.all(STATIC_VALUES.map((value, index) => client.set(`static:${index}`, value)));
}

/**
 * Writes the data that every restore must have. It includes two hash fields whose TTL is removed before it passes: one
 * gets it in the first snapshot, and one in the log. A replay after their deadline must not lose them.
 */
export async function writeFixedData(
  client: Redis,
  database: number,
  takeSnapshots: () => Promise<unknown>,
): Promise<void> {
  // Redis 7.0 has no TTLs on fields.
  const callIfKnown = (name: string, ...args: (string | number)[]): Promise<unknown> =>
    client.call(name, HASH_KEY, ...args).catch((error: unknown) => {
      if (!/unknown command/i.test(String(error))) throw error;
    });
  await writeStaticKeys(client, database);
  await Promise.all(
    GROUPS.map((group) => client.set(getGroupKeys(group)[2], '', 'PXAT', REFERENCE_EXPIRY)),
  );
  await client.function('LOAD', LIBRARY);
  await client.select(getFieldsDatabase(database));
  await client.hset(HASH_KEY, 'a', 1, 'b', 1);
  await callIfKnown('HPEXPIRE', FIELD_TTL_MS, 'FIELDS', 1, 'a');
  await takeSnapshots();
  await callIfKnown('HPEXPIRE', FIELD_TTL_MS, 'FIELDS', 1, 'b');
  for (const field of ['a', 'b']) await client.hincrby(HASH_KEY, field, 1);
  await callIfKnown('HPERSIST', 'FIELDS', 2, 'a', 'b');
}

/** Returns the differences from what `writeFixedData` wrote, and leaves the client in `database`. */
export async function checkFixedData(client: Redis, database: number): Promise<string[]> {
  await client.select(database);
  const values = await client.mget(STATIC_VALUES.map((_, index) => `static:${index}`));
  const wrong = values.filter((value, index) => value !== STATIC_VALUES[index]).length;
  const answer = await client.fcall('answer', 0).catch(String);
  await client.select(getFieldsDatabase(database));
  const fields = (await client.hmget(HASH_KEY, 'a', 'b')).join();
  await client.select(database);
  return [
    ...(wrong === 0 ? [] : [`${wrong} static keys are wrong`]),
    ...(answer === 42 ? [] : [`the function returns ${String(answer)}`]),
    ...(fields === '2,2' ? [] : [`the hash fields are "${fields}"`]),
  ];
}
