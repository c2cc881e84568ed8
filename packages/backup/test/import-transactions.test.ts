// Imports from two real servers, to which the tests write the records that proxies would.
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import type { SlotRanges } from '@undermoon/slots';
import { findEngine, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { resolveFileTransactions } from '../src/import/file-transactions.ts';
import { parseImportSource } from '../src/import/import-source.ts';
import { checkFiles } from '../src/import/rdb-files.ts';
import { RdbLoader } from '../src/import/rdb-loader.ts';
import { fetchEncodings } from '../src/import/key-memory.ts';
import { createTarget } from './create-target.ts';
import { HIGH, LOW } from './memory-archive.ts';
import { startSession } from './start-session.ts';
import { createTransaction, splitCommand, type Command } from './transaction-commands.ts';

type Server = Awaited<ReturnType<typeof start>>;

const SAVED_AT_SECONDS = Math.floor(Date.now() / 1000) - 3600;
const [onA, onB] = createTransaction('1', { a: ['DECR a'], b: ['INCR b'] });

async function start(slots: SlotRanges, ...commands: Command[]) {
  const args = ['--repl-diskless-sync-delay', '0', '--rdbchecksum', 'no'];
  const server = await startRedis({ args });
  const client = new Redis(server.port, server.host);
  onTestFinished(() => (client.disconnect(), server.stop()));
  const run = async (...more: Command[]): Promise<void> => {
    for (const [name, ...rest] of more.map(splitCommand)) await client.call(name, ...rest);
  };
  await run(...commands);
  return { server, client, slots, run };
}

/** Starts the shards of the keys `a` and `b`, and a target. */
async function startAll(forA: Command[], forB: Command[]) {
  const [a, b, copy] = await Promise.all([
    start(HIGH, 'SET a 100', ...forA),
    start(LOW, 'SET b 100', ...forB),
    start([[0, 16_383]]),
  ]);
  return { a, b, copy: copy.client, target: createTarget(copy.server.address) };
}

async function save({ client, server }: Server, seconds: number): Promise<string> {
  await client.save();
  const file = path.join(server.dataDir, 'dump.rdb');
  const bytes = readFileSync(file);
  bytes.writeInt32LE(seconds, bytes.indexOf('ctime') + 'ctime'.length + 1);
  writeFileSync(file, bytes);
  return file;
}

/** @param skewSeconds How much later B saves its file than A. */
async function importFiles(forA: Command[], forB: Command[], skewSeconds = 0) {
  const { a, b, copy, target } = await startAll(forA, forB);
  const paths = [await save(a, SAVED_AT_SECONDS), await save(b, SAVED_AT_SECONDS + skewSeconds)];
  const warnings: string[] = [];
  const { signal } = new AbortController();
  const options = { signal, clockOffsetMs: 0, onWarning: (text: string) => warnings.push(text) };
  vi.stubEnv('UNDERMOON_ENGINE', findEngine().path);
  onTestFinished(() => void vi.unstubAllEnvs());
  const files = await resolveFileTransactions(
    await checkFiles(paths, { ...options, targetPlacement: target.placement }),
    options,
  );
  const encodings = await fetchEncodings(target.nodes[0]!.address, target.access);
  const load = { files, target, signal, encodings, duplicates: null, rejected: null };
  const clock = { clockOffsetMs: 0, leadMs: 0 };
  const loader = new RdbLoader({ ...load, clock, onConflict: 'fail' }, { mode: 'write' });
  const { leftOut } = await loader.run();
  expect(await copy.info('keyspace')).not.toContain('db15');
  const missing = [...leftOut, ...files.flatMap((file) => file.leftOut)].map(({ key }) => key);
  return { values: await copy.mget('a', 'b'), missing, warnings, copy };
}

it.each<[string, Command[], Command[], string[]]>([
  ['both are prepared', onA!.prepare, onB!.prepare, ['99', '101']],
  ['one has run', [...onA!.prepare, ...onA!.run()], onB!.prepare, ['99', '101']],
  ['one has forgotten', [...onA!.prepare, ...onA!.run()], ['INCR b'], ['99', '101']],
  ['one has refused', onA!.prepare, onB!.refuse, ['100', '100']],
  ['one is not prepared', onA!.prepare, [], ['100', '100']],
])('imports a whole transaction or none from files if %s', async (_, forA, forB, values) => {
  expect(await importFiles(forA, forB)).toMatchObject({ values, missing: [] });
});

it("applies a home's result, with the TTLs that it had when the file was saved", async () => {
  const [home, lender] = createTransaction('1', { a: [], 'b {b}old {b}new': [] }, { home: 'a' });
  const writeBack = ['DEL b', 'SET {b}old 1 EX 60', 'SET {b}new 1 EX 7200'];
  const { values, missing, copy } = await importFiles(
    home!.commit(['SET a 200'], { b: writeBack }),
    lender!.prepare,
  );
  expect([values, missing]).toEqual([['200', null], []]);
  expect(await copy.exists('{b}old')).toBe(0);
  expect(await copy.ttl('{b}new')).toSatisfy((ttl: number) => ttl > 3000 && ttl < 4200);
});

it('names the keys of a transaction that the files do not decide, or that it cannot run', async () => {
  expect(await importFiles(onA!.prepare, [], 1)).toMatchObject({
    missing: ['a'],
    warnings: [expect.stringContaining('saved at different times')],
  });
  const parts = { a: [['EVAL', 'return 1', '1', 'a'] satisfies Command], b: ['MODULE.SET b 1'] };
  const [script, module] = createTransaction('1', parts);
  expect((await importFiles(script!.prepare, module!.prepare)).missing).toEqual(['a', 'b']);
});

async function startLiveImport(forA: Command[], forB: Command[]) {
  const all = await startAll(forA, forB);
  const servers = async () =>
    Promise.all(
      [all.a, all.b].map(async ({ server, slots }) => {
        const [found] = await parseImportSource(`redis://${server.address}`).servers();
        return { ...found!, slots, databases: [0], isShard: true };
      }),
    );
  const session = await startSession({ name: 'old', servers }, all.target);
  onTestFinished(() => session.stop());
  await session.ready();
  return { ...all, session };
}

it('cuts over only once no source is prepared, and ignores borrowed copies', async () => {
  const { a, b, copy, session } = await startLiveImport(
    [...onA!.prepare, ...onA!.run()],
    onB!.prepare,
  );
  await expect(session.catchUp(50)).rejects.toThrow(
    'unfinished transactions across shards, on "b"',
  );
  const [home] = createTransaction('2', { '{a}2': [], '{b}2': [] }, { home: '{a}2' });
  await b.run('SET {b}2 own');
  const effects = ['SET {b}2 copy', 'COPY {b}2 {a}2', 'MSET {b}2 x {a}3 y', 'UNLINK {b}2'];
  await a.run(...home!.commit(effects, {}));
  const cutOver = session.cutOver();
  const countPauses = async (): Promise<number> =>
    Number(/client\|unpause:calls=(\d+)/.exec(await b.client.info('commandstats'))?.[1] ?? 0);
  await expect.poll(countPauses, { timeout: 30_000 }).toBeGreaterThan(0);
  await b.run(...onB!.run());
  await cutOver;
  expect(await copy.mget('a', 'b', '{a}2', '{b}2', '{a}3')).toEqual([
    '99',
    '101',
    'copy',
    'own',
    'y',
  ]);
  expect(session.leftOut).toEqual([]);
  expect(await copy.info('keyspace')).not.toContain('db15');
});
