// Tests the client connection, reply ordering and the backend connection against scripted sockets that split data
// at every byte, close at every step and fill up. Unlike the tests with real sockets, a failure here identifies the
// component.
import { afterEach, describe, expect, test } from 'vitest';
import { encodeGets, ScriptedLoop, type ScriptedSocket, encodeValues } from './scripted-loop.ts';

/** Server 1 owns the keys b, c and f. Server 2 owns a, d and e. */
const [FIRST, SECOND] = [
  ['b', 'c', 'f'],
  ['a', 'd', 'e'],
] as const;
const ECHO = '*2\r\n$4\r\nECHO\r\n$2\r\nhi\r\n';
const ECHOED = '$2\r\nhi\r\n';

let loop: ScriptedLoop;
afterEach(() => loop.destroy());

/** Returns every offset at which `bytes` can be split in two, including both ends. */
function listSplitOffsets(bytes: string | Buffer): readonly number[] {
  return Array.from({ length: bytes.length + 1 }, (_, at) => at);
}

/** Returns a function that reads what has been written to the socket since this call. */
function captureWrites(socket: ScriptedSocket): () => string {
  const before = socket.written.length;
  return () => socket.written.slice(before);
}

/** Longer than what the proxy reads ahead from a paused client. */
const LONG_KEY = '{b}'.padEnd(40_000, 'x');

describe('client connection', () => {
  const input = Buffer.concat([
    encodeGets('b'),
    Buffer.from(ECHO),
    encodeGets('c', 'f'),
    Buffer.from(ECHO),
  ]);
  const output = `${encodeValues('b')}${ECHOED}${encodeValues('c', 'f')}${ECHOED}`;

  test('parses commands that are split at any byte', async () => {
    loop = new ScriptedLoop();
    loop.client().receive(encodeGets('b'));
    await loop.settle();
    const server = loop.server(1);
    server.receive(encodeValues('b'));
    for (const at of listSplitOffsets(input)) {
      const client = loop.client();
      const commands = captureWrites(server);
      client.receive(input.subarray(0, at));
      await loop.settle();
      client.receive(input.subarray(at));
      await loop.settle();
      expect(commands(), `cut at ${at}`).toBe(encodeGets('b', 'c', 'f').toString());
      server.receive(encodeValues('b', 'c', 'f'));
      await loop.settle();
      expect(client.written, `cut at ${at}`).toBe(output);
      client.cut();
    }
  });

  test('replies to all complete commands when the client half-closes at any byte', async () => {
    loop = new ScriptedLoop();
    const ends = [encodeGets('b').length, encodeGets('b').length + ECHO.length];
    for (const at of listSplitOffsets(input.subarray(0, ends[1]))) {
      const client = loop.client();
      client.receive(input.subarray(0, at));
      client.finish();
      await loop.settle();
      if (at >= ends[0]!) loop.server(1).receive(encodeValues('b'));
      await loop.settle();
      const expected =
        at < ends[0]! ? '' : at < ends[1]! ? encodeValues('b') : encodeValues('b') + ECHOED;
      expect([client.written, client.isEnded], `ended at ${at}`).toEqual([expected, true]);
    }
  });

  test('pauses a client that stops reading and resumes it after a drain', async () => {
    loop = new ScriptedLoop({
      internalLimits: { outputPauseBytes: 65_536 },
      outputBytesMax: 300_000,
    });
    const client = loop.client();
    client.fill();
    const large = `$70000\r\n${'x'.repeat(70_000)}\r\n`;
    client.receive(encodeGets('b'));
    await loop.settle();
    loop.server(1).receive(large.slice(0, 60_000));
    loop.server(1).receive(large.slice(60_000));
    await loop.settle();
    client.receive(encodeGets(LONG_KEY));
    await loop.settle();
    expect(client.isPaused).toBe(true);
    expect(loop.server(1).written).toBe(encodeGets('b').toString());
    client.drain();
    await loop.settle();
    expect(client.isPaused).toBe(false);
    expect(loop.server(1).written).toBe(encodeGets('b', LONG_KEY).toString());
    loop.server(1).receive(encodeValues('c'));
    await loop.settle();
    expect(client.written).toBe(large + encodeValues('c'));
  });
});

describe('reply order', () => {
  const input = Buffer.concat([
    encodeGets('b', 'a'),
    Buffer.from(ECHO),
    encodeGets('c', 'd', 'e', 'f'),
  ]);
  const output = `${encodeValues('b', 'a')}${ECHOED}${encodeValues('c', 'd', 'e', 'f')}`;

  test.each([
    [1, 2],
    [2, 1],
  ] as const)(
    'keeps request order when server %i replies first, split at any byte',
    async (early, late) => {
      loop = new ScriptedLoop();
      const replies = { 1: encodeValues(...FIRST), 2: encodeValues(...SECOND) };
      for (const at of listSplitOffsets(replies[early])) {
        const client = loop.client();
        client.receive(input);
        await loop.settle();
        loop.server(early).receive(replies[early].slice(0, at));
        loop.server(late).receive(replies[late]);
        loop.server(early).receive(replies[early].slice(at));
        await loop.settle();
        expect(client.written, `cut at ${at}`).toBe(output);
      }
    },
  );
});

describe('backend connection', () => {
  const replies = encodeValues('b', 'c', 'b', 'f');

  /** Two clients share the connection. The first reads b and c, the second b and f. */
  async function sendFromTwoClients(): Promise<readonly [ScriptedSocket, ScriptedSocket]> {
    const clients = [loop.client(), loop.client()] as const;
    clients[0].receive(encodeGets('b', 'c'));
    clients[1].receive(encodeGets('b', 'f'));
    await loop.settle();
    return clients;
  }

  test('routes replies that are split at any byte to the right clients', async () => {
    loop = new ScriptedLoop();
    for (const at of listSplitOffsets(replies)) {
      const clients = await sendFromTwoClients();
      loop.server(1).receive(replies.slice(0, at));
      await loop.settle();
      loop.server(1).receive(replies.slice(at));
      await loop.settle();
      const texts = clients.map(({ written }) => written);
      expect(texts, `cut at ${at}`).toEqual([encodeValues('b', 'c'), encodeValues('b', 'f')]);
    }
  });

  test('never delivers a wrong or duplicated reply when it breaks at any byte', async () => {
    loop = new ScriptedLoop({ backendRetryDelayMs: 0 });
    const expected = [encodeValues('b', 'c'), encodeValues('b', 'f')];
    for (const at of listSplitOffsets(replies)) {
      const clients = await sendFromTwoClients();
      const broken = loop.server(1);
      broken.receive(replies.slice(0, at));
      await loop.settle();
      broken.cut();
      await loop.settle();
      // Reads are retried on the next connection.
      const asked = [...loop.server(1).written.matchAll(/GET\r\n\$1\r\n(\w)/g)];
      if (loop.server(1) !== broken)
        loop.server(1).receive(encodeValues(...asked.map(([, key = '']) => key)));
      await loop.settle();
      for (const [i, { written, isDestroyed }] of clients.entries()) {
        const label = `broken at ${at}, client ${i + 1}`;
        if (isDestroyed) expect(expected[i]!.startsWith(written), label).toBe(true);
        else expect(written, label).toBe(expected[i]);
      }
      // Only a client that has received a partial reply is closed.
      const isCut = at % encodeValues('b').length !== 0;
      const given = clients.filter(({ isDestroyed }) => isDestroyed).length;
      expect(given, `broken at ${at}`).toBe(isCut ? 1 : 0);
    }
  });

  test('pauses its clients while the server is not reading', async () => {
    loop = new ScriptedLoop({ internalLimits: { backendQueuedBytesMax: 1000 } });
    const client = loop.client();
    client.receive(encodeGets('b'));
    await loop.settle();
    const server = loop.server(1);
    server.fill();
    const value = 'x'.repeat(2000);
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$2000\r\n${value}\r\n`;
    client.receive(set);
    await loop.settle();
    client.receive(encodeGets('c'));
    await loop.settle();
    client.receive(encodeGets(LONG_KEY));
    await loop.settle();
    expect(client.isPaused).toBe(true);
    server.drain();
    await loop.settle();
    expect(client.isPaused).toBe(false);
    expect(server.written).toBe(
      `${encodeGets('b').toString()}${set}${encodeGets('c', LONG_KEY).toString()}`,
    );
    server.receive(`${encodeValues('b')}+OK\r\n${encodeValues('c', 'f')}`);
    await loop.settle();
    expect(client.written).toBe(`${encodeValues('b')}+OK\r\n${encodeValues('c', 'f')}`);
  });
});
