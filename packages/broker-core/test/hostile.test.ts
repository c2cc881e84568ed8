// Tests the HTTP server against misbehaving clients on raw sockets.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';

const sockets: Socket[] = [];
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
});

/** A raw connection that the test controls byte by byte. */
class Peer {
  readonly socket: Socket;
  text = '';
  isClosed = false;
  #waiting: (() => void)[] = [];

  constructor({ broker }: RunningBroker) {
    const [host, port] = broker.address.split(':');
    this.socket = connect({ host: host ?? '', port: Number(port) });
    sockets.push(this.socket);
    this.socket.on('error', () => undefined);
    this.socket.on('data', (bytes) => {
      this.text += bytes.toString('latin1');
      this.#wake();
    });
    this.socket.on('close', () => {
      this.isClosed = true;
      this.#wake();
    });
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.isClosed) throw new Error(`closed after ${JSON.stringify(this.text)}`);
      await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    }
  }

  async closed(): Promise<string> {
    if (!this.isClosed) await once(this.socket, 'close');
    return this.text;
  }

  /** Sends the text one byte per timer tick until the connection is closed. */
  async trickle(text: string): Promise<void> {
    for (let at = 0; !this.isClosed; at++) {
      this.socket.write(text[at % text.length] ?? '');
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}

const HEAD = 'Host: localhost\r\n';
const POST = `POST /api/v3/proxies/meta HTTP/1.1\r\n${HEAD}Content-Type: application/json\r\n`;

describe('slow clients', () => {
  // On a busy machine, the short timeout can also hit a normal request, so the health checks are polled.
  test('get 408 and are disconnected if their headers trickle in', async () => {
    const running = await startBroker({
      requestTimeoutMs: 200,
      internalLimits: { headerBytesMax: 1024 * 1024 },
    });
    const peer = new Peer(running);
    peer.socket.write(`GET /api/v3/epoch HTTP/1.1\r\n${HEAD}x-a: `);
    // One long header, because a fast machine would reach the limit on their number first.
    await peer.trickle('b');
    expect(peer.text).toMatch(/^HTTP\/1\.1 408 /);
    expect(peer.text).toContain('"error":"REQUEST_TIMEOUT"');
    await expect.poll(() => running.ask('GET', '/healthz')).toMatchObject({ status: 200 });
  });

  test('get 408 and are disconnected if their body trickles in', async () => {
    const running = await startBroker({ requestTimeoutMs: 200 });
    const peer = new Peer(running);
    peer.socket.write(`${POST}Content-Length: 1000000\r\n\r\n`);
    await peer.trickle(' ');
    expect(peer.text).toMatch(/^HTTP\/1\.1 408 /);
    expect(running.broker.state().globalEpoch).toBe(0);
  });

  test('are disconnected if they send nothing, even in large numbers', async () => {
    const running = await startBroker({ requestTimeoutMs: 100 });
    const peers = Array.from({ length: 200 }, () => new Peer(running));
    await Promise.all(peers.map((peer) => peer.closed()));
    await expect.poll(() => running.ask('GET', '/healthz')).toMatchObject({ status: 200 });
  });
});

describe('limits', () => {
  test('close an excess connection and keep serving the others', async () => {
    const running = await startBroker({ connectionsMax: 2 });
    const request = `GET /healthz HTTP/1.1\r\n${HEAD}\r\n`;
    const kept = [new Peer(running), new Peer(running)];
    for (const peer of kept) {
      peer.socket.write(request);
      await peer.until(() => peer.text.includes('"ok"'));
    }
    const extra = new Peer(running);
    expect(await extra.closed()).toBe('');
    kept[0]?.socket.write(request);
    await kept[0]?.until(() => (kept[0]?.text.split('"ok"').length ?? 0) === 3);
  });

  test('do not let connections without a token lock out a coordinator', async () => {
    const running = await startBroker({ connectionsMax: 2, token: 'secret' });
    const request = `GET /api/v3/version HTTP/1.1\r\n${HEAD}Authorization: Bearer secret\r\n\r\n`;
    const send = async (peer: Peer, text: string): Promise<Peer> => {
      peer.text = '';
      peer.socket.write(text);
      await peer.until(() => peer.text.includes('HTTP/1.1 200'));
      return peer;
    };
    const coordinator = await send(new Peer(running), request);
    const stranger = await send(new Peer(running), `GET /healthz HTTP/1.1\r\n${HEAD}\r\n`);
    await send(new Peer(running), request);
    await stranger.closed();
    await send(coordinator, request);
    expect(coordinator.isClosed).toBe(false);
  });

  test('reject oversized headers with 431', async () => {
    const running = await startBroker({ internalLimits: { headerBytesMax: 2048 } });
    const peer = new Peer(running);
    peer.socket.write(`GET /healthz HTTP/1.1\r\n${HEAD}x-a: ${'b'.repeat(4096)}\r\n\r\n`);
    expect(await peer.closed()).toMatch(/^HTTP\/1\.1 431 [\s\S]*"error":"HEADERS_TOO_LARGE"/);
  });

  test('apply to a body without a content length', async () => {
    const running = await startBroker({ bodyBytesMax: 100 });
    const peer = new Peer(running);
    peer.socket.write(`${POST}Transfer-Encoding: chunked\r\n\r\n`);
    for (let n = 0; n < 20; n++) peer.socket.write(`a\r\n${' '.repeat(10)}\r\n`);
    await peer.until(() => peer.text.includes('"BODY_TOO_LARGE"'));
    expect(peer.text).toMatch(/^HTTP\/1\.1 413 /);
  });
});

describe('requests', () => {
  test('that are pipelined get their responses in order', async () => {
    const running = await startBroker();
    await addProxies(running.client, 1);
    const peer = new Peer(running);
    const paths = ['/api/v3/epoch', '/healthz', '/nowhere', '/api/v3/version'];
    peer.socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\n${HEAD}\r\n`).join(''));
    await peer.until(() => peer.text.includes('0.6.2'));
    const answers = peer.text.split(/(?=HTTP\/1\.1 )/).map((text) => text.split('\r\n\r\n')[1]);
    expect(answers).toEqual([
      '1',
      '{"status":"ok"}',
      expect.stringContaining('ROUTE_NOT_FOUND') as string,
      '0.6.2',
    ]);
  });

  test('that are pipelined by the hundred close the connection', async () => {
    const peer = new Peer(await startBroker());
    peer.socket.write(`GET /api/v3/docs/swagger-ui-bundle.js HTTP/1.1\r\n${HEAD}\r\n`.repeat(300));
    expect(await peer.closed()).toBe('');
  });

  test.each([
    ['Node.js', 'GET / HTTP/1.1\r\nExpect: x'],
    ['the router', 'GET /% HTTP/1.1'],
  ])('that %s rejects count toward the pipelining limit', async (_, start) => {
    const peer = new Peer(await startBroker());
    const first = `GET /api/v3/docs/swagger-ui-bundle.js HTTP/1.1\r\n${HEAD}\r\n`;
    peer.socket.write(first + `${start}\r\n${HEAD}\r\n`.repeat(300));
    expect(await peer.closed()).toBe('');
  });

  test('with a wrong token close the connection at the fifth in a row', async () => {
    const peer = new Peer(await startBroker({ token: 'right' }));
    const guess = `GET /api/v3/epoch HTTP/1.1\r\n${HEAD}Authorization: Bearer wrong\r\n\r\n`;
    peer.socket.write(guess.repeat(10));
    expect((await peer.closed()).match(/HTTP\/1\.1 401/g)).toHaveLength(5);
  });

  test('that follow a slower one wait for its response', async () => {
    const running = await startBroker();
    const peer = new Peer(running);
    const set = `PUT /api/v3/epoch/41 HTTP/1.1\r\n${HEAD}\r\n`;
    peer.socket.write(`${set}GET /healthz HTTP/1.1\r\n${HEAD}\r\n`);
    await peer.until(() => peer.text.endsWith('{"status":"ok"}'));
    expect(peer.text).toMatch(/^HTTP\/1\.1 200 OK\r\n[^{]*content-length: 0[^{]*HTTP\/1\.1 200/);
    expect(running.broker.state().globalEpoch).toBe(41);
  });

  test('with HEAD get the headers of GET and no body', async () => {
    const { ask } = await startBroker();
    const head = await ask('HEAD', '/api/v3/epoch');
    expect([head.status, head.text]).toEqual([200, '']);
    expect(head.headers.get('content-length')).toBe('1');
  });

  test.each(['OPTIONS', 'TRACE', 'CONNECT', 'PROPFIND'])('with %s are rejected', async (method) => {
    const peer = new Peer(await startBroker());
    peer.socket.write(`${method} /api/v3/epoch HTTP/1.1\r\n${HEAD}Connection: close\r\n\r\n`);
    expect(await peer.closed()).not.toMatch(/ 200 /);
  });

  test('may have unknown query parameters', async () => {
    const { ask } = await startBroker();
    expect((await ask('GET', '/api/v3/epoch?x=1&x=2&y=%zz')).text).toBe('0');
  });

  test.each(['/api/v3/clusters/meta/%ff', '/api/v3/proxies/meta/%', '/%E0%A4%A/x'])(
    'with an undecodable path are rejected: %s',
    async (path) => {
      const peer = new Peer(await startBroker());
      peer.socket.write(`GET ${path} HTTP/1.1\r\n${HEAD}Connection: close\r\n\r\n`);
      expect(await peer.closed()).toMatch(/^HTTP\/1\.1 400 [\s\S]*"error":"INVALID_REQUEST"/);
    },
  );
});
