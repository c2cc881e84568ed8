import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { REDIS_WRAPPER } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import { findEngine, freePort, killProcessGroup, RawClient } from '@undermoon/testkit';
import { startRedis, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

const WAIT = { timeoutMs: 30_000 };
const SLOW = { timeout: 120_000 };

function createDirectory(): string {
  const directory = mkdtempSync(`${tmpdir()}/undermoon-wrapper-`);
  onTestFinished(() => rmSync(directory, { recursive: true, maxRetries: 10 }));
  writeFileSync(`${directory}/redis.conf`, 'bind 127.0.0.1\nappendonly yes\nsave ""\n');
  return directory;
}

async function readInfo(client: RawClient, field: string): Promise<string | undefined> {
  return parseInfo(getReplyText(await client.command('INFO')) ?? '').get(field);
}

function waitForInfo(client: RawClient, field: string, value: string): Promise<unknown> {
  return until(`${field} is ${value}`, async () => (await readInfo(client, field)) === value, WAIT);
}

/** @param prelude Bash code that runs before the wrapper. */
async function start(directory: string, prelude = '') {
  const [{ path, argv0 }, port] = [findEngine(), await freePort()];
  const args = [directory, `${directory}/s`, path, argv0, `${directory}/redis.conf`];
  const child = spawn(
    'bash',
    ['-c', prelude + REDIS_WRAPPER, 'wrapper', ...args, '--port', `${port}`],
    {
      detached: true,
      stdio: 'ignore',
    },
  );
  const exited = once(child, 'exit');
  onTestFinished(() => killProcessGroup(child.pid));
  const client = await until('it listens', () => RawClient.connect(`127.0.0.1:${port}`), WAIT);
  await waitForInfo(client, 'loading', '0');
  const users = getReplyItems(await client.command('ACL', 'USERS')).map(getReplyText);
  return {
    client,
    exited,
    runId: await readInfo(client, 'run_id'),
    cleanRuns: new Set(users.join().match(/(?<=undermoon-clean-)\w+/g)),
    async stop(): Promise<void> {
      child.kill();
      expect(await exited).toEqual([0, null]);
    },
    async crash(): Promise<void> {
      process.kill(Number(await readInfo(client, 'process_id')), 'SIGKILL');
      expect(await exited).toEqual([137, null]);
    },
  };
}

it('names the processes that have stopped cleanly since the last crash', SLOW, async () => {
  const directory = createDirectory();
  const first = await start(directory);
  await first.client.command('SET', 'key', 'kept');
  await first.stop();
  const second = await start(directory);
  await second.stop();
  const third = await start(directory);
  expect(third.cleanRuns).toEqual(new Set([first.runId, second.runId]));
  expect(getReplyText(await third.client.command('GET', 'key'))).toBe('kept');
  await third.crash();
  expect((await start(directory)).cleanRuns).toEqual(new Set());
});

it('kills a server only if it hangs and has an AOF', SLOW, async () => {
  const directory = createDirectory();
  const log = `${directory}/checks`;
  // Shortens the waits of the watch, and counts its rounds.
  const prelude = `sleep() { [[ $1 != 30 ]] || echo >> ${log}; command sleep 0.1; }
    timeout() { shift; command timeout 0.3 "$@"; }\n`;
  const { client, exited } = await start(directory, prelude);
  const pid = Number(await readInfo(client, 'process_id'));
  const survive = async (): Promise<void> => {
    const count = readFileSync(log).length + 3;
    await until('it has been checked', () => readFileSync(log).length >= count, WAIT);
    process.kill(pid, 'SIGCONT');
  };
  await survive();

  await client.command('CONFIG', 'SET', 'busy-reply-threshold', '60000');
  const busy = "local t = redis.call('TIME')[1] + 2 while redis.call('TIME')[1] + 0 < t do end";
  await Promise.all([client.command('EVAL', busy, '0'), survive()]);

  await client.command('CONFIG', 'SET', 'appendonly', 'no');
  process.kill(pid, 'SIGSTOP');
  await survive();

  await client.command('CONFIG', 'SET', 'appendonly', 'yes');
  await waitForInfo(client, 'aof_rewrite_in_progress', '0');
  process.kill(pid, 'SIGSTOP');
  expect(await exited).toEqual([137, null]);
});

it.each(['truncated', 'turned off', 'no longer configured'])(
  'names none if the AOF was %s',
  SLOW,
  async (change) => {
    const directory = createDirectory();
    const first = await start(directory);
    if (change === 'turned off') await first.client.command('CONFIG', 'SET', 'appendonly', 'no');
    await first.client.command('SET', 'key', 'lost');
    await first.stop();
    if (change === 'truncated')
      truncateSync(`${directory}/appendonlydir/appendonly.aof.1.incr.aof`);
    if (change === 'no longer configured')
      writeFileSync(`${directory}/redis.conf`, 'bind 127.0.0.1\n');
    expect((await start(directory)).cleanRuns).toEqual(new Set());
  },
);

it('follows AOF settings that were edited while the server ran', SLOW, async () => {
  const directory = createDirectory();
  const first = await start(directory);
  await first.client.command('CONFIG', 'SET', 'save', '3600 1');
  await first.client.command('SET', 'key', 'kept');
  appendFileSync(`${directory}/redis.conf`, 'appendonly no\n');
  await first.stop();
  const { client, cleanRuns } = await start(directory);
  expect([await readInfo(client, 'aof_enabled'), cleanRuns]).toEqual(['0', new Set()]);
  expect(getReplyText(await client.command('GET', 'key'))).toBe('kept');
});

it('names none if the first AOF was still to be written', SLOW, async () => {
  const directory = createDirectory();
  const first = await start(directory);
  const { client } = first;
  await client.command('CONFIG', 'SET', 'appendonly', 'no');
  await client.command('SET', 'key', 'lost');
  // The AOF has to wait for this snapshot, and one at shutdown would not end in time either.
  await client.command('CONFIG', 'SET', 'rdb-key-save-delay', '200000000', 'save', '3600 1');
  await client.command('BGSAVE');
  await client.command('CONFIG', 'SET', 'appendonly', 'yes');
  await first.stop();
  expect((await start(directory)).cleanRuns).toEqual(new Set());
});

it('lets the first AOF be written before it stops', SLOW, async () => {
  const directory = createDirectory();
  const first = await start(directory);
  await first.client.command('CONFIG', 'SET', 'appendonly', 'no', 'rdb-key-save-delay', '1000000');
  await first.client.command('SET', 'key', 'kept');
  await first.client.command('CONFIG', 'SET', 'appendonly', 'yes');
  await first.stop();
  const { client, cleanRuns } = await start(directory);
  expect(cleanRuns).toEqual(new Set([first.runId]));
  expect(getReplyText(await client.command('GET', 'key'))).toBe('kept');
});

it('lets a replica continue with a partial sync, and with its AOF', SLOW, async () => {
  await using server = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] });
  await using master = await RawClient.connect(server.address);
  const directory = createDirectory();
  for (const count of ['1', '2']) {
    await master.command('INCR', 'count');
    const replica = await start(directory);
    const { client } = replica;
    await client.command('REPLICAOF', server.host, `${server.port}`);
    const hasCount = async () => getReplyText(await client.command('GET', 'count')) === count;
    await until('it has caught up', hasCount, WAIT);
    await waitForInfo(client, 'aof_enabled', '1');
    await replica.stop();
  }
  expect(await readInfo(master, 'sync_full')).toBe('1');
  rmSync(`${directory}/dump.rdb`);
  const { client } = await start(directory);
  expect(getReplyText(await client.command('GET', 'count'))).toBe('2');
});

it('keeps a snapshot that it finds in the directory of a master', SLOW, async () => {
  const directory = createDirectory();
  writeFileSync(`${directory}/dump.rdb`, 'foreign');
  await (await start(directory)).stop();
  await (await start(directory)).stop();
  expect(readFileSync(`${directory}/dump.rdb`, 'utf8')).toBe('foreign');
});
