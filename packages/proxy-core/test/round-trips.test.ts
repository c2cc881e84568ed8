// Checks the table in docs/reference/proxy-behavior.md. The client is on the first of three hosts. "Local" keys are those of
// that host's master.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import { createTestTls, type RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { KEYS, SLOTS, startDistantHosts } from './distant-hosts.ts';
import { formatReply } from './use-replicated.ts';

/** Hash tags of the local shard and of the two others. The local host has the replica of the third. */
const [A = '', B = '', C = ''] = KEYS.map((key) => `{${key}}`);
const [LOCAL_DB, REMOTE_DB] = SLOTS.map(([first, last]) =>
  repeat(15, (i) => i + 1).find(
    (db) => getDatabaseSlot(db) >= first && getDatabaseSlot(db) <= last,
  ),
);
const SCRIPT = "return(redis.call('incr',KEYS[1]))";
const SHA = createHash('sha1').update(SCRIPT).digest('hex');

interface Operation {
  /** Pipelines, each of which waits for the previous one. Semicolons separate commands, and # is a new number. */
  readonly send: readonly string[];
  /** Runs before each attempt, on the same connection. */
  readonly prepare?: string;
  readonly port?: 'readerAddress';
  /** Set if the first use of a connection is what counts. */
  readonly isNew?: boolean;
}

function repeat<T>(length: number, create: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => create(index));
}
const once = (...send: string[]): Operation => ({ send });
const after = (prepare: string, ...send: string[]): Operation => ({ prepare, send });
const multi = (commands: string): string => `MULTI;${commands};EXEC`;
const pipeline = (length: number, create: (index: number) => string): Operation => ({
  send: [repeat(length, create).join(';')],
  isNew: true,
});
const SETS = `SADD ${A}set 1;SADD ${B}set 1 2`;

/** The operations of each row. */
const ROWS: Readonly<Record<string, readonly Operation[]>> = {
  'Read of a local key': [once(`GET ${A}`), after(`SELECT ${LOCAL_DB}`, 'MGET a b')],
  'Read of a remote key': [once(`GET ${B}`), after(`SELECT ${REMOTE_DB}`, 'MGET a b')],
  'Write or script, local': [once(`SET ${A} 1`), after(`SELECT ${LOCAL_DB}`, 'MSET a 1 b 1')],
  'Write or script, remote': [
    once(`SET ${B} 1`),
    once(`EVALSHA ${SHA} 1 ${B}`),
    after(`SELECT ${REMOTE_DB}`, `EVALSHA ${SHA} 2 a b`),
  ],
  'Reader port, local replica': [{ ...once(`GET ${C}`), port: 'readerAddress' }],
  'Reader port, remote replicas': [{ ...once(`MGET ${A} ${B} ${C}`), port: 'readerAddress' }],
  'Connect, `HELLO`, `SELECT`, `INFO`, `PING`, local read': [
    { ...once('HELLO 2', 'CLIENT SETNAME a', 'SELECT 0', 'INFO', 'PING', `GET ${A}`), isNew: true },
  ],
  '`MGET`, `EXISTS`': [once(`MGET ${A} ${B} ${C}`), once(`EXISTS ${A} ${B} ${C}`)],
  '`MSET`': [once(`MSET ${A}m# 1 ${B}m 1 ${C}m 1`)],
  '`DEL`': [once(`DEL ${A}x ${B}x ${C}x`)],
  '`MSETNX`': [after(`DEL ${A}x ${B}x ${C}x`, `MSETNX ${A}x 1 ${B}x 1 ${C}x 1`)],
  '`SINTER`, `ZUNION`, `PFCOUNT`': [
    after(SETS, `SINTER ${A}set ${B}set`),
    after(SETS, `ZUNION 2 ${A}set ${B}set`),
    after(`PFADD ${B}log 1;PFADD ${C}log 2`, `PFCOUNT ${B}log ${C}log`),
  ],
  '`SUNIONSTORE`, `BITOP`': [
    after(SETS, `SUNIONSTORE ${C}set ${A}set ${B}set`),
    once(`BITOP OR ${C}bits ${A} ${B}`),
  ],
  '`SORT` with `BY`': [after(SETS, `SORT ${B}set BY weight:*`)],
  '`COPY`': [once(`COPY ${B} ${C}copy REPLACE`), once(`COPY ${C} copy DB ${REMOTE_DB} REPLACE`)],
  '`RENAME`, `LMOVE`': [
    after(`SET ${B}from 1`, `RENAME ${B}from ${C}to`),
    after(`RPUSH ${B}list 1`, `LMOVE ${B}list ${C}moved LEFT LEFT`),
  ],
  '`BRPOP` of a remote list': [after(`RPUSH ${B}list 1`, `BRPOP ${B}list 5`)],
  '`BRPOP` across shards': [after(`RPUSH ${B}list 1`, `BRPOP ${A}list ${C}list ${B}list 5`)],
  '`XREAD` across shards': [
    after(`XADD ${B}stream * a 1`, `XREAD BLOCK 5000 STREAMS ${C}stream ${B}stream 0 0`),
  ],
  'Transaction on a remote shard': [
    once(multi(`INCR ${B};INCR ${B}n`)),
    after(`SELECT ${REMOTE_DB}`, multi('INCR a;INCR b')),
  ],
  'The same after `WATCH` and `GET`': [once(`WATCH ${B}`, `GET ${B}`, multi(`INCR ${B}`))],
  'Transaction across shards': [once(multi(`INCR ${A};INCR ${B};INCR ${C}`))],
  'Script across shards': [once(`EVALSHA ${SHA} 3 ${B} ${A} ${C}`)],
  '`WAIT` after a remote write': [after(`SET ${B} 1`, 'WAIT 1 0')],
  '`PUBLISH`': [once('PUBLISH room:0 x'), once('PUBLISH room:1 x'), once('PUBLISH room:2 x')],
  '`SUBSCRIBE`': [{ ...once('SUBSCRIBE news:#'), isNew: true }],
  '`DBSIZE`, `KEYS`, `SCAN`, `RANDOMKEY`, `INFO keyspace`': [
    once('DBSIZE'),
    once('KEYS none'),
    once('SCAN 0'),
    once('RANDOMKEY'),
    once('INFO keyspace'),
  ],
  '`CLIENT LIST`, `PUBSUB NUMSUB`, `SCRIPT LOAD`, `CONFIG GET`': [
    once('CLIENT LIST'),
    once('PUBSUB NUMSUB room:0'),
    once(`SCRIPT LOAD ${SCRIPT}`),
    once('CONFIG GET maxmemory'),
  ],
  'Pipeline of 1,000 remote reads': [pipeline(1000, (i) => `GET ${B}${i}`)],
  'Pipeline of 1,000 local writes': [pipeline(1000, (i) => `SET ${A}${i} 1`)],
  'Pipeline of 1,000 writes on all shards': [pipeline(1000, (i) => `SET key${i} 1`)],
  'Pipeline of 1,000 local scripts': [pipeline(1000, (i) => `EVALSHA ${SHA} 1 ${A}${i}`)],
  'Pipeline of 1,000 remote scripts': [pipeline(1000, (i) => `EVALSHA ${SHA} 1 ${B}${i}`)],
  'Pipeline of 50 transactions across shards': [
    pipeline(50, (i) => multi(`INCR ${A}${i};INCR ${B}`)),
  ],
  'Pipeline of 500 pairs of `SET` and `LPUSH`': [
    pipeline(500, (i) => `SET job${i} 1;LPUSH ${B}jobs ${i}`),
  ],
  'Pipeline of `PUBLISH` to 50 channels': [pipeline(50, (i) => `PUBLISH room:${i} x`)],
  '`FLUSHDB`': [once('FLUSHDB')],
};

/** Reads the documented number of round trips of each row. */
function readBudgets(): ReadonlyMap<string, number> {
  const page = readFileSync(new URL('../../../docs/reference/proxy-behavior.md', import.meta.url));
  const rows = String(page).matchAll(/^\| (.+?) +\| (\d+) +\|$/gm);
  return new Map(Array.from(rows, ([, name = '', count]) => [name, Number(count)]));
}

async function runPipeline(client: RawClient, commands: string): Promise<void> {
  const lines = commands.split(';');
  const replies = client.replies(lines.length);
  const encode = (line: string): string => {
    const args = line.split(' ');
    return `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
  };
  await client.send(lines.map(encode).join(''));
  expect((await replies).filter(({ type }) => type === 'error').map(formatReply)).toEqual([]);
}

test('the documentation lists every row', () => {
  expect([...readBudgets().keys()]).toEqual(Object.keys(ROWS));
});

test.each(['TCP', 'TLS'])('operations keep to their budgets over %s', async (transport) => {
  const tls = transport === 'TLS' ? await createTestTls() : null;
  onTestFinished(() => tls?.[Symbol.asyncDispose]());
  const hosts = await startDistantHosts(tls);
  const [local, remote] = hosts.proxies;
  await runPipeline(await hosts.connect(remote?.standaloneAddress), 'PSUBSCRIBE room:*');
  await runPipeline(await hosts.connect(local?.standaloneAddress), `SCRIPT LOAD ${SCRIPT}`);
  const budgets = readBudgets();
  const exceeded: string[] = [];
  for (const [name, operations] of Object.entries(ROWS)) {
    const budget = budgets.get(name) ?? 0;
    for (const { send: pipelines, prepare, port = 'standaloneAddress', isNew } of operations) {
      let client = await hosts.connect(local?.[port]);
      let runs = 0;
      const run = async (): Promise<void> => {
        for (const commands of pipelines)
          await runPipeline(client, commands.replace('#', `${runs++}`));
      };
      // The first run opens connections between the proxies. Each further one proves an upper bound.
      let count = Infinity;
      for (let attempt = 0; attempt <= 4 && count > budget; attempt++) {
        if (isNew === true) client = await hosts.connect(local?.[port]);
        if (prepare !== undefined) await runPipeline(client, prepare);
        if (attempt === 0) await run();
        else count = Math.min(count, await hosts.countRoundTrips(run));
      }
      await client.close();
      if (count > budget) exceeded.push(`${name}: ${count} for ${pipelines.join().slice(0, 40)}`);
    }
  }
  expect(exceeded).toEqual([]);
});
