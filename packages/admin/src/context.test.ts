import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { expect, it, onTestFinished } from 'vitest';

import { scaleCluster, type ScaleOptions } from './clusters/scale-cluster.ts';

// Nothing listens there: these calls must fail before they send a request.
const OPTIONS: ScaleOptions = { broker: 'http://127.0.0.1:1', cluster: 'demo', shards: 4 };

it.each([
  [
    { broker: 'nowhere' },
    'broker: expected host:port or http[s]://host[:port][/path], got "nowhere"',
  ],
  [{ cluster: 'a b' }, 'cluster: expected 1 to 31 characters from A-Z a-z 0-9 @ - _, got "a b"'],
  [{ shards: 0.5 }, 'shards: expected a positive integer, got 0.5'],
  [{ replicas: 3 }, 'replicas: expected an integer from 0 to 2, got 3'],
])('rejects the options %j', async (change, message) => {
  await expect(scaleCluster({ ...OPTIONS, ...change })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message,
  });
});

it.each([
  [{ shard: 8 }, 'unknown option "shard", did you mean "shards"?'],
  [{ tls: { caFil: 'a' } }, 'unknown option "tls.caFil", did you mean "tls.caFile"?'],
  [
    { credentials: { server: {} } },
    'unknown option "credentials.server", did you mean "credentials.servers"?',
  ],
])('suggests a name for the unknown option in %j', async (change: object, message) => {
  await expect(scaleCluster({ ...OPTIONS, ...change })).rejects.toMatchObject({
    code: 'INVALID_OPTION',
    message,
  });
});

it('does nothing if the signal is already aborted', async () => {
  await expect(scaleCluster({ ...OPTIONS, signal: AbortSignal.abort() })).rejects.toMatchObject({
    code: 'INTERRUPTED',
  });
});

it('sends its headers to the path of the broker URL', async () => {
  const server = createServer((request, response) => {
    const message = `${request.url} ${request.headers.cookie}`;
    response.writeHead(403).end(JSON.stringify({ error: 'FORBIDDEN', message }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const broker = `http://127.0.0.1:${(server.address() as AddressInfo).port}/redis/`;
  await expect(scaleCluster({ ...OPTIONS, broker, headers: { cookie: 'ann' } })).rejects.toThrow(
    /FORBIDDEN: \/redis\/api\/v3\/\S+ ann/,
  );
});
