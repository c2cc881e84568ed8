import { chooseSeed, getEngineKind, RawClient, seededRandom, startRedis } from '@undermoon/testkit';
import { getReplyText } from '@undermoon/resp';
import { expect, it } from 'vitest';
import {
  openReplicationStream,
  type ReplicationPosition,
  type ReplicationStream,
  type ReplicationStreamOptions,
} from '../src/index.ts';
import { send, run } from './data-set.ts';

const seed = chooseSeed(process.env['STREAM_SEED']);
console.log(`live-stream.fuzz.test.ts: STREAM_SEED=${seed}`);

/** Opens a stream, with a helper that waits until the handler has seen a matching command. */
function follow(options: ReplicationStreamOptions): {
  readonly stream: ReplicationStream;
  readonly seen: string[];
  readonly until: (isFulfilled: (seen: readonly string[]) => boolean) => Promise<void>;
} {
  const seen: string[] = [];
  let check: () => void = () => undefined;
  const stream = openReplicationStream({
    ...options,
    onCommand(command) {
      options.onCommand?.(command);
      seen.push(command.args().join(' '));
      check();
    },
  });
  const until = (isFulfilled: (seen: readonly string[]) => boolean): Promise<void> =>
    new Promise((resolve) => {
      check = () => {
        if (isFulfilled(seen)) resolve();
      };
      check();
    });
  return { stream, seen, until };
}

async function masterOffset(client: RawClient): Promise<number> {
  const info = getReplyText(await send(client, 'INFO', 'replication')) ?? '';
  return Number(/master_repl_offset:(\d+)/.exec(info)?.[1]);
}

it("resumes after every disconnect and delivers each write once at the server's offset", async () => {
  // Pings would advance the offset after the last write.
  await using server = await startRedis({ args: ['--repl-ping-replica-period', '3600'] });
  await using client = await RawClient.connect(server);
  const random = seededRandom(seed);
  const WRITES = 20_000;
  const written: string[] = [];
  let position: ReplicationPosition | undefined;
  let breaks = 0;

  const reader = async (): Promise<void> => {
    while (written.length < WRITES) {
      const stopAfter = 1 + random.int(3000);
      let count = 0;
      const stream = openReplicationStream({
        port: server.port,
        ...(position && { from: position, acceptSnapshot: false }),
        onStart({ id, offset }) {
          position ??= { id, offset };
        },
        onCommand(command) {
          const { offset, database } = command;
          position = { id: position?.id ?? '', offset, database };
          if (command.kind === 'write') written.push(command.arg(2).toString());
          count += 1;
          if (count === stopAfter || written.length === WRITES) stream.destroy();
        },
      });
      expect((await stream.ended).code).toBe('CLOSED');
      breaks += 1;
    }
  };
  const reading = reader();
  await using attached = await RawClient.connect(server);
  for (let at = 0; at < WRITES; at += 100) {
    // Otherwise the first write could end up in the snapshot.
    if (at === 0) await expect.poll(() => position).toBeDefined();
    const batch = Array.from({ length: 100 }, (_, i) =>
      attached.command('RPUSH', 'list', `${at + i}`),
    );
    await Promise.all(batch);
  }
  await reading;
  expect(written).toEqual(Array.from({ length: WRITES }, (_, index) => `${index}`));
  expect(breaks).toBeGreaterThan(5);
  expect(position?.offset).toBe(await masterOffset(client));
});

it('identifies transactions, scripts, expiry and database changes', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  const kinds: string[] = [];
  const { stream, seen, until } = follow({
    port: server.port,
    onCommand: ({ kind, database }) => kinds.push(`${kind} ${database}`),
  });
  await stream.started;
  await run(client, [
    ['SET', 'a', '1'],
    ['MULTI'],
    ['INCR', 'a'],
    ['INCR', 'a'],
    ['EXEC'],
    ['SELECT', '5'],
    ['SET', 'b', '1'],
    ['PEXPIREAT', 'b', '1'],
    ['EVAL', "redis.call('SET', KEYS[1], 'x') redis.call('DEL', KEYS[1])", '1', 'c'],
    ['PUBLISH', 'channel', 'message'],
  ]);
  await until((all) => all.at(-1) === 'PUBLISH channel message');
  await stream.close();
  const lines = seen.map((command, index) => `${kinds[index]}: ${command}`);
  // The server pings its replicas on a timer.
  expect(lines.filter((line) => !line.startsWith('ping '))).toEqual([
    'select 0: SELECT 0',
    'write 0: SET a 1',
    'multi 0: MULTI',
    'write 0: INCR a',
    'write 0: INCR a',
    'exec 0: EXEC',
    'select 5: SELECT 5',
    'write 5: SET b 1',
    // Valkey frees expired keys lazily by default.
    `write 5: ${getEngineKind() === 'valkey' ? 'UNLINK' : 'DEL'} b`,
    'multi 5: MULTI',
    'write 5: SET c x',
    'write 5: DEL c',
    'exec 5: EXEC',
    'write 5: PUBLISH channel message',
  ]);
});

it('counts towards WAIT only for acknowledged offsets', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  const replica = follow({ port: server.port, acknowledge: 'received' });
  await replica.stream.started;
  await send(client, 'SET', 'a', '1');
  expect(await send(client, 'WAIT', '1', '0')).toMatchObject({ value: 1 });
  await replica.stream.close();

  // By default the reader acknowledges nothing, and after that exactly the offset it is given.
  const reader = follow({ port: server.port, from: 'now' });
  await reader.stream.started;
  await send(client, 'SET', 'a', '2');
  expect(await send(client, 'WAIT', '1', '100')).toMatchObject({ value: 0 });
  const waiting = client.command('WAIT', '1', '0');
  const isAsked = (seen: readonly string[]): boolean => seen.at(-1) === 'REPLCONF GETACK *';
  await reader.until((seen) => seen.length > 2 && isAsked(seen));
  reader.stream.acknowledge(reader.stream.offset);
  expect(await waiting).toMatchObject({ value: 1 });
  await reader.stream.close();
});

it('delivers nothing while paused, in both the snapshot and the stream', async () => {
  await using server = await startRedis({ args: ['--enable-debug-command', 'yes'] });
  await using client = await RawClient.connect(server);
  await run(client, [['DEBUG', 'POPULATE', '20000', 'key', '1000']]);
  let keys = 0;
  let pauses = 0;
  const pauseFor = (stream: ReplicationStream): void => {
    const before = keys;
    stream.pause();
    pauses += 1;
    setImmediate(() => {
      expect(keys).toBe(before);
      stream.resume();
    });
  };
  const { stream, seen, until } = follow({
    port: server.port,
    onEntry() {
      keys += 1;
      if (keys % 100 === 0) pauseFor(stream);
    },
    onCommand() {
      keys += 1;
      if (keys % 3 === 0) pauseFor(stream);
    },
  });
  await stream.started;
  await Promise.all(Array.from({ length: 1000 }, (_, i) => client.command('SET', 'a', `${i}`)));
  await until((all) => all.at(-1) === 'SET a 999');
  expect(seen.filter((text) => text.startsWith('SET'))).toHaveLength(1000);
  expect(keys).toBe(20_000 + seen.length);
  expect(pauses).toBeGreaterThan(500);

  // Unread data stays in the server's output buffer.
  stream.pause();
  const value = 'x'.repeat(1_000_000);
  for (let i = 0; i < 30; i++) await send(client, 'SET', 'large', value);
  const clients = getReplyText(await send(client, 'CLIENT', 'LIST', 'TYPE', 'replica')) ?? '';
  expect(Number(/ omem=(\d+)/.exec(clients)?.[1])).toBeGreaterThan(10_000_000);
  stream.resume();
  await until((all) => all.filter((text) => text.startsWith('SET large')).length === 30);
  await stream.close();
});

it('connects over a Unix socket with a user name and password', async () => {
  await using server = await startRedis({ unixSocket: true, requirepass: 'secret' });
  const path = server.unixSocketPath ?? '';
  const stream = openReplicationStream({ path, username: 'default', password: 'secret' });
  expect(await stream.started).toMatchObject({ isSnapshot: true });
  await stream.close();
  const wrong = openReplicationStream({ path, password: 'wrong' });
  await expect(wrong.started).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  const none = openReplicationStream({ path });
  await expect(none.started).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
});

it('joins the stream without a snapshot if there is a backlog', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  const early = openReplicationStream({ port: server.port, from: 'now' });
  await expect(early.started).rejects.toMatchObject({ code: 'NO_BACKLOG' });
  const first = openReplicationStream({ port: server.port });
  const { id } = await first.started;
  await first.close();
  await send(client, 'SET', 'a', '1');
  const { stream, until } = follow({ port: server.port, from: 'now' });
  const offset = await masterOffset(client);
  expect(await stream.started).toEqual({ id, offset, isSnapshot: false });
  await send(client, 'SET', 'a', '2');
  await until((seen) => seen.at(-1) === 'SET a 2');
  await stream.close();

  const lost = { id: 'f'.repeat(40), offset: 1 };
  const again = openReplicationStream({ port: server.port, from: lost, acceptSnapshot: false });
  await expect(again.started).rejects.toMatchObject({ code: 'HISTORY_LOST' });
  const restarted = openReplicationStream({ port: server.port, from: lost });
  expect(await restarted.started).toMatchObject({ id, isSnapshot: true });
  await restarted.close();
});
