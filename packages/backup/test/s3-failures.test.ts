// Responses that a healthy S3 server does not give. See s3-store.long.test.ts for a real one.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createTestTls, findOpenssl } from '@undermoon/testkit';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createS3Store, type S3StoreOptions } from '../src/index.ts';
import { openStore } from '../src/store/open-store.ts';
import { outlastOutages } from '../src/store/outlast-outages.ts';

type Step = (response: ServerResponse) => void;

const reply =
  (status: number, body = '', headers = {}): Step =>
  (response) =>
    void response.writeHead(status, headers).end(body);
const page = (xml: string): Step => reply(200, `<ListBucketResult>${xml}</ListBucketResult>`);

/** Answers each request with the next step. Further requests get no response. */
async function serve(steps: Step[], options: Partial<S3StoreOptions> = {}) {
  const requests: IncomingMessage[] = [];
  const server = createServer((request, response) => steps[requests.push(request) - 1]?.(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' };
  const store = createS3Store({
    bucket: 'b',
    region: 'us-east-1',
    endpoint,
    credentials,
    ...options,
  });
  return { store, requests, endpoint };
}

it('retries throttling and a truncated response', async () => {
  const truncated = reply(200, 'da', { 'content-length': 4, connection: 'close' });
  const { store } = await serve([reply(503), truncated, reply(200, 'data')]);
  expect(String(await store.get('a'))).toBe('data');
});

it('fails a write or deletion that is denied, but not the deletion of a missing object', async () => {
  const steps = [reply(403), reply(200), reply(403), reply(404, '<Code>NoSuchKey</Code>')];
  const { store, requests } = await serve(steps, { prefix: 'demo' });
  await expect(store.put('a', Buffer.from('data'))).rejects.toThrow('Cannot write a');
  await store.put('a', Buffer.from('data'));
  await expect(store.delete('a')).rejects.toThrow('Cannot delete a');
  await store.delete('a');
  expect(requests.map(({ method, url }) => `${method} ${url}`).slice(1, 3)).toEqual([
    'PUT /b/demo/a',
    'DELETE /b/demo/a',
  ]);
  expect(requests[1]?.headers['content-md5']).toBe('jXd/OF09/siBXSD3SWAm3A==');
});

it.each([
  ['keeps the object', [200, 412], true],
  ['has one already', [412], true],
  ['ignores the condition', [200, 200], false],
  ['rejects the condition', [501], false],
])('knows whether a write is conditional if the store %s', async (_, statuses, isConditional) => {
  const { store, requests } = await serve(statuses.map((status) => reply(status)));
  expect(await store.putIfAbsent!('a', Buffer.from('data'))).toBe(isConditional);
  expect(requests.map(({ headers }) => headers['if-none-match'])).toEqual(statuses.map(() => '*'));
});

it('rejects a prefix that leaves its folder', () => {
  expect(() => createS3Store({ bucket: 'b', prefix: 'a/../b' })).toThrow('Invalid S3 prefix');
});

it('gives up on a server that does not respond', async () => {
  const { store } = await serve([], { timeoutMs: 5 });
  await expect(store.get('a')).rejects.toThrow(
    /^Cannot read a in s3:\/\/b: .*timed out after 20 ms/,
  );
});

it('aborts a request in flight', async () => {
  const stop = new AbortController();
  const { store } = await serve([() => stop.abort()], { timeoutMs: 600_000 });
  await expect(store.get('a', stop.signal)).rejects.toMatchObject({ code: 'INTERRUPTED' });
});

it.each([
  ['Create the bucket', reply(404, '<Error><Code>NoSuchBucket</Code></Error>')],
  ['Check AWS_ENDPOINT_URL', reply(404, '<html></html>')],
  ['s3:ListBucket', reply(403, '<Error><Code>AccessDenied</Code></Error>')],
  ['AWS_REGION=eu-west-1', reply(301, '', { 'x-amz-bucket-region': 'eu-west-1' })],
])('suggests "%s" without retrying', async (fix, step) => {
  const { store } = await serve([step]);
  await expect(store.get('a')).rejects.toThrow(fix);
});

it('follows continuation tokens and skips folder markers', async () => {
  const { store, requests } = await serve([
    page('<Key>a/</Key><Key>a/1</Key><NextContinuationToken>x+=</NextContinuationToken>'),
    page('<Key>a/&amp;&#x41;</Key><IsTruncated>false</IsTruncated>'),
  ]);
  expect(await store.list('')).toEqual(['a/&A', 'a/1']);
  expect(requests[1]?.url).toContain('continuation-token=x%2B%3D');
});

it.each([reply(200, '<html></html>'), page('<IsTruncated>true</IsTruncated>')])(
  'rejects incomplete listing %#',
  async (step) => {
    const { store } = await serve([step]);
    await expect(store.list('')).rejects.toThrow('not a complete S3 listing');
  },
);

it('reads the standard AWS variables', async () => {
  const { endpoint, requests } = await serve([reply(404, '<Code>NoSuchKey</Code>')]);
  vi.stubEnv('AWS_ENDPOINT_URL', 'http://unused.invalid');
  vi.stubEnv('AWS_ENDPOINT_URL_S3', endpoint);
  vi.stubEnv('AWS_REGION', 'eu-west-1');
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'id');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
  vi.stubEnv('AWS_SESSION_TOKEN', 'token');
  expect(await openStore('s3://b/demo').get('a')).toBeNull();
  expect(requests[0]?.url).toBe('/b/demo/a');
  expect(requests[0]?.headers['x-amz-security-token']).toBe('token');
  expect(requests[0]?.headers.authorization).toMatch(/Credential=id\/\d+\/eu-west-1\/s3/);
});

it('explains how to provide credentials', async () => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', '');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  await expect(openStore('s3://b').get('a')).rejects.toThrow(
    /no AWS credentials.*Set AWS_ACCESS_KEY_ID/,
  );
});

/** A clock that jumps to the end of each delay. */
function createFastClock(): Clock {
  let nowMs = 0;
  const after: Clock['after'] = (delayMs, callback) => {
    nowMs += delayMs;
    return systemClock.after(0, callback);
  };
  return { now: () => systemClock.now(), monotonicMs: () => nowMs, after };
}

const busy = (count: number): Step[] =>
  Array.from({ length: count }, () => reply(503, '<Code>SlowDown</Code>', { 'retry-after': 60 }));

it('outlasts an outage of four minutes with one warning, and obeys Retry-After', async () => {
  const { store } = await serve([...busy(4), reply(200, 'data')]);
  const [clock, warn] = [createFastClock(), vi.fn<(text: string) => void>()];
  expect(String(await outlastOutages(store, warn, clock).get('a'))).toBe('data');
  expect(clock.monotonicMs()).toBe(240_000);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('HTTP 503 SlowDown; retrying')]]);
});

it('gives up after five minutes in total, and at once if a retry cannot help', async () => {
  const { store } = await serve([...busy(7), reply(403), reply(507)]);
  const clock = createFastClock();
  const patient = outlastOutages(store, undefined, clock);
  for (const reason of [/503.*retried for/, /503/, /403/, /507/])
    await expect(patient.put('a', Buffer.from('data'))).rejects.toThrow(reason);
  expect(clock.monotonicMs()).toBe(300_000);
});

it('can be interrupted during an outage', async () => {
  const { store } = await serve(busy(1));
  const stop = new AbortController();
  const reading = outlastOutages(store, () => stop.abort()).get('a', stop.signal);
  await expect(reading).rejects.toMatchObject({ code: 'INTERRUPTED' });
});

it('trusts the authorities in AWS_CA_BUNDLE, and no others', async (context) => {
  if (findOpenssl() === null) context.skip('there is no openssl');
  await using tls = await createTestTls();
  await using other = await createTestTls();
  const [cert, key] = [readFileSync(tls.options.certFile), readFileSync(tls.options.keyFile)];
  const server = createTlsServer({ cert, key }, (request, response) => request.pipe(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const put = async (bundle: string): Promise<void> => {
    vi.stubEnv('AWS_CA_BUNDLE', bundle);
    const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' };
    const store = outlastOutages(createS3Store({ bucket: 'b', endpoint, credentials }));
    await store.put('a', Buffer.from('data'));
  };
  await put(tls.caFile);
  for (const bundle of ['', other.caFile])
    await expect(put(bundle)).rejects.toThrow(/certificate.*set AWS_CA_BUNDLE.*authority\.$/);
  for (const bundle of [`${tls.caFile}.missing`, tls.options.keyFile])
    await expect(put(bundle)).rejects.toThrow(`Cannot use AWS_CA_BUNDLE=${bundle}`);
});
