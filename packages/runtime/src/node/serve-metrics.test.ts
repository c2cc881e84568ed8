import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { formatMetrics, Histogram } from '../metrics.ts';
import { serveMetrics } from './serve-metrics.ts';

test('formats labels and histograms, and omits metrics without a value', () => {
  const histogram = new Histogram([1, 2]);
  for (const value of [1, 1.5, 9]) histogram.observe(value);
  const text = formatMetrics(
    [
      {
        name: 'a',
        type: 'gauge',
        help: 'A.',
        labels: ['x'],
        read: () => [
          [['"\\\n'], Infinity],
          [['y'], null],
        ],
      },
      { name: 'b', type: 'gauge', help: 'B.', read: () => null },
      { name: 'c', type: 'histogram', help: 'C.', read: ({ value }) => value },
    ],
    histogram,
  );
  expect(text).toBe(String.raw`# HELP a A.
# TYPE a gauge
a{x="\"\\\n"} Inf
# HELP c C.
# TYPE c histogram
c_bucket{le="1"} 1
c_bucket{le="2"} 2
c_bucket{le="+Inf"} 3
c_sum 11.5
c_count 3
`);
});

test('serves only /metrics, and recovers from a failed collection', async () => {
  let calls = 0;
  const collect = (): string => {
    if (++calls === 1) throw new Error('failed');
    return 'a 1\n';
  };
  const server = await serveMetrics({ address: '127.0.0.1:0', collect });
  onTestFinished(() => server.close());
  const url = `http://${server.address}`;
  expect((await fetch(`${url}/metrics`)).status).toBe(500);
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^a 1\n# HELP process_cpu/);
  expect((await fetch(url)).status).toBe(404);
  expect((await fetch(`${url}/metrics`, { method: 'POST' })).status).toBe(405);
  await expect(serveMetrics({ address: server.address, collect })).rejects.toMatchObject({
    code: 'LISTEN_FAILED',
  });
});

async function openConnection(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  await once(socket, 'connect');
  return socket.on('error', () => undefined).resume();
}

test('serves a scrape while idle connections use up the limit', async () => {
  const server = await serveMetrics({ address: '127.0.0.1:0', collect: () => '' });
  onTestFinished(() => server.close());
  for (let count = 0; count < 64; count++) await openConnection(server.address);
  expect((await fetch(`http://${server.address}/metrics`)).status).toBe(200);
});

test('closes a connection that pipelines too many requests', async () => {
  const collect = (): Promise<string> => new Promise(() => undefined);
  const server = await serveMetrics({ address: '127.0.0.1:0', collect });
  onTestFinished(() => server.close());
  const socket = await openConnection(server.address);
  socket.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(18));
  await new Promise((resolve) => socket.once('close', resolve));
  expect(socket.bytesRead).toBe(0);
});
