import {
  findRedis7,
  findRedis8,
  findValkey,
  RawClient,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import type { RespValue } from '@undermoon/resp';
import { describe, expect, it } from 'vitest';
import { DumpFooter, openReplicationStream, type RdbEntry } from '../src/index.ts';
import { send, fillServer, hasCommand, run } from './data-set.ts';

interface Copied {
  readonly database: number;
  readonly key: Buffer;
  readonly kind: string;
  readonly expiresAt: number;
  readonly attributes: readonly string[];
  readonly payload: Buffer;
  readonly parts: number;
}

interface Snapshot {
  readonly keys: readonly Copied[];
  readonly libraries: readonly Buffer[];
  readonly fields: ReadonlyMap<string, string>;
  readonly sizes: readonly (readonly number[])[];
}

/** Reads a server's snapshot and reassembles values that arrive in parts. */
async function readSnapshot(port: number): Promise<Snapshot> {
  const keys: Copied[] = [];
  const libraries: Buffer[] = [];
  const fields = new Map<string, string>();
  const sizes: number[][] = [];
  const footer = new DumpFooter();
  let parts: Buffer[] = [];
  const take = (entry: RdbEntry, payload: Buffer, count: number): void => {
    const { database, kind, expiresAt, idleSeconds, frequency } = entry;
    const attributes = [
      ...(idleSeconds < 0 ? [] : ['IDLETIME', `${idleSeconds}`]),
      ...(frequency < 0 ? [] : ['FREQ', `${frequency}`]),
    ];
    keys.push({ database, key: entry.key(), kind, expiresAt, attributes, payload, parts: count });
  };
  const stream = openReplicationStream({
    port,
    onField: (name, value) => fields.set(name, value),
    onDatabase: (...size) => sizes.push(size),
    onFunction: (library) => libraries.push(library),
    onEntry: (entry) => take(entry, entry.dump(), 1),
    onPart: (entry) => {
      if (entry.isFirst) parts = [Buffer.of(entry.type)];
      footer.update(entry);
      parts.push(Buffer.from(entry.valueBytes.subarray(entry.valueStart, entry.valueEnd)));
      if (!entry.isLast) return;
      take(entry, Buffer.concat([...parts, footer.footer(entry)]), parts.length - 1);
    },
    onSnapshotEnd: () => void stream.close(),
  });
  await stream.started;
  expect(await stream.ended).toMatchObject({ code: 'CLOSED' });
  return { keys, libraries, fields, sizes };
}

const engines = { 'Redis 7': findRedis7(), 'Redis 8': findRedis8(), 'Valkey 9': findValkey() };
const cases = Object.entries(engines).flatMap(([name, engine]) => [
  { name, engine, isDiskless: true },
  { name, engine, isDiskless: false },
]);

describe.each(cases)('$name, diskless: $isDiskless', ({ engine, isDiskless }) => {
  const diskless = isDiskless ? 'yes' : 'no';
  const settings = ['--enable-debug-command', 'yes', '--repl-diskless-sync', diskless];
  const start = (...more: string[]): Promise<RedisServer> =>
    startRedis({ ...(engine === null ? {} : { engine }), args: [...settings, ...more] });

  it.skipIf(engine === null)('copies every value type byte for byte', async () => {
    await using source = await start();
    await using target = await start();
    await using from = await RawClient.connect(source);
    await using to = await RawClient.connect(target);
    await fillServer(from);
    const { keys, libraries, fields, sizes } = await readSnapshot(source.port);

    expect(fields.get('repl-id')).toMatch(/^[0-9a-f]{40}$/);
    expect(sizes).toEqual([
      [0, keys.length - 1, expect.any(Number)],
      [3, 1, 0],
    ]);
    for (const library of libraries) await send(to, 'FUNCTION', 'LOAD', library);
    expect(await send(to, 'FCALL', 'answer', '0')).toMatchObject({ value: 42 });

    for (const { database, key, kind, expiresAt, payload } of keys) {
      for (const client of [from, to]) await send(client, 'SELECT', `${database}`);
      const expiry = `${Math.max(expiresAt, 0)}`;
      await send(to, 'RESTORE', key, expiry, payload, 'ABSTTL');
      const both = (...words: string[]): Promise<RespValue[]> =>
        Promise.all([from, to].map((client) => send(client, ...words, key)));
      const [expired, expiredThere] = await both('PEXPIRETIME');
      expect(expired).toMatchObject({ value: expiresAt });
      expect(expiredThere).toEqual(expired);
      // The digest of a sparse array visits every index.
      const [digest, digestThere] = await (kind === 'array'
        ? both('ARCOUNT')
        : both('DEBUG', 'DIGEST-VALUE'));
      expect(digestThere).toEqual(digest);
      const [dump] = await both('DUMP');
      const own = dump?.type === 'bulk' ? dump.value : Buffer.alloc(0);
      expect(payload.subarray(0, -10).equals(own.subarray(0, -10)), key.toString()).toBe(true);
    }
    const kinds = new Set(keys.map(({ kind }) => kind));
    const newer = (await hasCommand(from, 'ARSET')) ? ['array', 'module'] : [];
    expect(kinds).toEqual(new Set(['string', 'list', 'set', 'zset', 'hash', 'stream', ...newer]));
    const inParts = keys.filter(({ parts }) => parts > 1).map(({ key }) => key.toString());
    expect(inParts.toSorted()).toEqual(['list:plain', 'set:large', 'string:large']);
  });

  it.skipIf(engine === null)(
    'reports idle time or access frequency, depending on the eviction policy',
    async () => {
      for (const [policy, attribute] of [
        ['allkeys-lru', 'IDLETIME'],
        ['allkeys-lfu', 'FREQ'],
      ] as const) {
        await using server = await start('--maxmemory-policy', policy);
        await using client = await RawClient.connect(server);
        await run(client, [
          ['SET', 'a', '1'],
          ['SET', 'b', '2', 'PXAT', '4000000000123'],
        ]);
        const { keys } = await readSnapshot(server.port);
        expect(keys.map(({ attributes }) => attributes)).toEqual([
          [attribute, expect.stringMatching(/^\d+$/)],
          [attribute, expect.stringMatching(/^\d+$/)],
        ]);
      }
    },
  );
});

it.skipIf(engines['Valkey 9'] === null || engines['Redis 7'] === null)(
  'builds payloads that an older server accepts',
  async () => {
    await using source = await startRedis({ engine: engines['Valkey 9'] ?? '' });
    await using target = await startRedis({ engine: engines['Redis 7'] ?? '' });
    await using from = await RawClient.connect(source);
    await using to = await RawClient.connect(target);
    await fillServer(from);
    const { keys } = await readSnapshot(source.port);
    await send(to, 'SET', 'own', '1');
    const known = readRdbVersion(await send(to, 'DUMP', 'own'));
    const refused: string[] = [];
    for (const { key, payload } of keys) {
      const reply = await to.command('RESTORE', key, '0', payload, 'REPLACE');
      if (reply.type === 'error') refused.push(key.toString());
    }
    // For example, Redis 7.2 encodes small sets in a way that 7.0 does not support.
    const newer = keys.filter(({ payload }) => payload.readUInt16LE(payload.length - 10) > known);
    expect(refused).toEqual(newer.map(({ key }) => key.toString()));
    expect(refused).toContain('hash:expiring');
    expect(refused.length).toBeLessThan(keys.length / 4);
  },
);

/** Returns the RDB version in a DUMP payload. */
function readRdbVersion(dump: RespValue): number {
  return dump.type === 'bulk' ? dump.value.readUInt16LE(dump.value.length - 10) : 0;
}
