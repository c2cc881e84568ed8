import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { once } from 'node:events';
import {
  createAuthority,
  findOpenssl,
  freePort,
  startRedis,
  startScriptedPeer,
  type ScriptedPeer,
  type ScriptStep,
} from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { openReplicationStream } from '../src/shell/replication-stream.ts';

const ID = 'a'.repeat(40);
const FROM = { id: ID, offset: 0 };

/** Starts a fake master that accepts the handshake and then follows the steps. */
function startMaster(...steps: readonly ScriptStep[]): Promise<ScriptedPeer> {
  return startScriptedPeer({
    connections: [
      [
        { expect: ([name]) => name?.toString() === 'PSYNC', reply: `+CONTINUE ${ID}\r\n` },
        ...steps,
      ],
    ],
    always: ([name]) => {
      if (name?.toString() === 'PING') return '+PONG\r\n';
      return name?.toString() === 'REPLCONF' ? '+OK\r\n' : null;
    },
  });
}

it('reports a refused connection', async () => {
  const stream = openReplicationStream({ port: await freePort() });
  await expect(stream.started).rejects.toMatchObject({ code: 'CONNECTION_FAILED' });
  expect(await stream.ended).toMatchObject({ cause: { code: 'ECONNREFUSED' } });
});

it.each(['end', 'reset'] as const)(
  'ends when the server closes the connection (%s)',
  async (connection) => {
    await using master = await startMaster({ reply: '*1\r\n$4\r\nPI', connection });
    const stream = openReplicationStream({ port: master.port, from: FROM });
    expect(await stream.started).toEqual({ ...FROM, isSnapshot: false });
    expect(await stream.ended).toMatchObject({ code: 'CONNECTION_LOST' });
  },
);

it('times out on an unresponsive server, before and after the stream starts', async () => {
  await using master = await startMaster({ connection: 'hang' });
  const times = { heartbeatMs: 5, idleTimeoutMs: 50 };
  const stream = openReplicationStream({ port: master.port, from: FROM, ...times });
  await stream.started;
  expect(await stream.ended).toMatchObject({ code: 'TIMED_OUT' });

  await using mute = await startScriptedPeer({ connections: [[{ connection: 'hang' }]] });
  const early = openReplicationStream({ port: mute.port, heartbeatMs: 5, startTimeoutMs: 50 });
  expect(await early.ended).toMatchObject({ code: 'TIMED_OUT' });
});

it('ends with the error that a handler throws', async () => {
  await using master = await startMaster({ reply: '*1\r\n$4\r\nPING\r\n'.repeat(2) });
  const cause = new Error('full');
  let calls = 0;
  const onCommand = (): never => {
    calls += 1;
    throw cause;
  };
  const stream = openReplicationStream({ port: master.port, from: FROM, onCommand });
  expect(await stream.ended).toMatchObject({ code: 'HANDLER_FAILED', cause });
  expect(calls).toBe(1);
});

it('closes idempotently, even from a handler, and calls no handler afterwards', async () => {
  await using master = await startMaster({ reply: '*1\r\n$4\r\nPING\r\n'.repeat(9) });
  let calls = 0;
  const stream = openReplicationStream({
    port: master.port,
    from: FROM,
    onCommand() {
      calls += 1;
      stream.destroy(new Error('enough'));
      stream.resume();
    },
  });
  expect(await stream.ended).toMatchObject({ code: 'CLOSED', message: 'enough' });
  stream.destroy();
  stream.acknowledge(5);
  await stream.close();
  expect(calls).toBe(1);
});

it('sends heartbeats at the configured interval, even while paused', async () => {
  const isAck = (request: readonly Buffer[]): boolean => request.join(' ') === 'REPLCONF ACK 77';
  await using master = await startScriptedPeer({
    connections: [
      [
        { expect: ['PING'], reply: '+PONG\r\n' },
        { expect: ['REPLCONF', 'capa', 'eof', 'capa', 'psync2'], reply: '+OK\r\n' },
        {
          expect: ['REPLCONF', 'version', '8.0.0'],
          reply: '-ERR Unrecognized REPLCONF option\r\n',
        },
        { expect: ['PSYNC', ID, '1'], reply: '+CONTINUE\r\n' },
        { expect: isAck },
        { expect: isAck },
        { expect: isAck },
      ],
    ],
  });
  const stream = openReplicationStream({
    port: master.port,
    from: FROM,
    heartbeatMs: 10,
    announcedVersion: '8.0.0',
    onStart() {
      stream.acknowledge(77);
      stream.pause();
    },
  });
  await expect(master.done).resolves.toBe(undefined);
  await stream.close();
});

it.skipIf(findOpenssl() === null)('supports TLS', async () => {
  await using redis = await startRedis();
  await using authority = await createAuthority();
  const { cert, key } = await authority.issue('server');
  const server = createServer({ cert, key }, (socket) => {
    const plain = connect(redis.port, '127.0.0.1');
    socket.pipe(plain).pipe(socket);
    socket.on('error', () => plain.destroy());
    plain.on('error', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  let fields = 0;
  const stream = openReplicationStream({
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    tls: { ca: authority.ca },
    onField: () => (fields += 1),
    onSnapshotEnd: () => stream.destroy(),
  });
  expect(await stream.started).toMatchObject({ isSnapshot: true });
  await stream.ended;
  expect(fields).toBeGreaterThan(3);
  server.close();
});

it.each([
  [{ username: 'me' }, /password/],
  [{ heartbeatMs: 0 }, /heartbeatMs/],
  [{ limits: { commandBytesMax: 2 ** 32 } }, /commandBytesMax/],
])('rejects invalid options: %o', (options, message) => {
  expect(() => openReplicationStream(options)).toThrow(message);
});
