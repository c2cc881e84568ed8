// Tests the life cycle of tokens, and the other access checks. access-matrix.test.ts covers the rights of each role.
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { request, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { metaStoreToJson } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { REPORTER_HEADER } from '@undermoon/broker-api/internal';
import { silentLogger } from '@undermoon/runtime';
import { expect, onTestFinished, test } from 'vitest';
import { createBroker } from '../src/index.ts';
import {
  addProxies,
  bearer,
  JOIN_SECRET,
  JOIN_TOKEN,
  startBroker,
  TestClock,
} from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

const TOKEN = 'a long secret';
const READ = { role: 'read', clusters: null } as const;
const EPOCH = '/api/v3/epoch';
const POLL = { timeout: 20_000 };

async function createFolder(): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-token-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

test('rejections name the fix', async () => {
  const { client, ask } = await startBroker({ token: TOKEN });
  const missing = await ask('GET', EPOCH);
  expect(missing.headers.get('www-authenticate')).toMatch(/^Bearer/);
  expect(missing.text).toContain('Authorization: Bearer');
  for (const authorization of ['Bearer wrong', `bearer${TOKEN}`, TOKEN, 'Bearer ']) {
    expect((await ask('GET', EPOCH, undefined, { authorization })).status).toBe(401);
  }
  const reader = await client.createToken('reader', READ);
  const denied = await ask('GET', '/api/v3/metadata', undefined, bearer(reader));
  expect(denied.text).toContain('--role admin');
  await expect(client.createToken('reader', READ)).rejects.toMatchObject({ code: 'TOKEN_EXISTS' });
  const misspelled = { role: 'admin', cluster: ['demo'] };
  expect((await ask('POST', '/api/v3/tokens/a', misspelled, bearer(TOKEN))).status).toBe(400);
});

test('a broker without a token creates none', async () => {
  const { client } = await startBroker();
  await expect(client.createToken('reader', READ)).rejects.toThrow('set token_file');
});

test('tokens and their audit entries survive a restart, in private files without secrets', async () => {
  const folder = path.join(await createFolder(), 'state');
  const lines: unknown[] = [];
  const options = {
    token: TOKEN,
    storage: { kind: 'file', path: path.join(folder, 'metadata') },
    logger: { ...silentLogger, info: (fields: unknown) => void lines.push(fields) },
  } as const;
  const first = await startBroker(options);
  const secret = await first.client.createToken('alice', { role: 'admin', clusters: null });
  await first.ask('POST', '/api/v3/tokens/bob', { role: 'read', clusters: [DEMO] }, bearer(secret));
  expect(
    (await first.ask('DELETE', `/api/v3/tokens/${secret}`, undefined, bearer(secret))).status,
  ).toBe(400);
  const checkFiles = async (): Promise<void> => {
    expect((await stat(folder)).mode & 0o777).toBe(0o700);
    for (const name of (await readdir(folder)).filter((each) => !each.includes('.lock'))) {
      const file = path.join(folder, name);
      expect([name, (await stat(file)).mode & 0o777]).toEqual([name, 0o600]);
      expect(await readFile(file, 'utf8')).not.toContain(secret);
    }
  };
  await checkFiles();
  await first.broker.close();
  await checkFiles();
  expect(JSON.stringify(lines)).not.toContain(secret);

  const second = await startBroker(options);
  expect((await second.ask('GET', '/api/v3/audit', undefined, bearer(secret))).json).toMatchObject({
    entries: [
      {
        actor: 'token:alice',
        command: 'create-token',
        detail: 'token=bob role=read clusters=demo',
      },
      { actor: 'bootstrap', command: 'create-token', detail: 'token=alice role=admin' },
    ],
  });
});

test('every line of the token file is accepted, until it is removed', async () => {
  const file = path.join(await createFolder(), 'token');
  await writeFile(file, 'old\nnew\n');
  const { ask } = await startBroker({ token: { file } });
  const getStatus = async (token: string): Promise<number> =>
    (await ask('GET', EPOCH, undefined, bearer(token))).status;
  expect([await getStatus('old'), await getStatus('new')]).toEqual([200, 200]);
  await writeFile(file, 'new\n');
  await expect.poll(() => getStatus('old'), POLL).toBe(401);
  expect(await getStatus('new')).toBe(200);
});

test('revoking a token ends its watches', async () => {
  const { broker, client, ask } = await startBroker({ token: TOKEN });
  const headers = bearer(await client.createToken('watcher', READ));
  const watch = '/api/v3/watch?since=0&wait_ms=60000';
  const stream = await fetch(`http://${broker.address}${watch}`, {
    headers: { ...headers, accept: 'text/event-stream' },
  });
  const poll = ask('GET', watch, undefined, headers);
  await expect
    .poll(async () => (await ask('GET', '/metrics', undefined, headers)).text, POLL)
    .toContain('undermoon_broker_watchers 2');
  await client.revokeToken('watcher');
  expect((await poll).status).toBe(401);
  expect(await stream.text()).not.toContain('event:');
});

test('an expired token is refused, gets no more changes, and is pruned by the next creation', async () => {
  const { broker, client, clock, ask } = await startBroker({ token: TOKEN });
  const expiresAt = clock.now() / 1000 + 60;
  const headers = bearer(await client.createToken('short', { ...READ, expiresAt }));
  clock.pass(59);
  const watch = '/api/v3/watch?since=0&wait_ms=60000';
  const stream = await fetch(`http://${broker.address}${watch}`, {
    headers: { ...headers, accept: 'text/event-stream' },
  });
  const poll = ask('GET', watch, undefined, headers);
  await expect
    .poll(async () => (await ask('GET', '/metrics', undefined, headers)).text, POLL)
    .toContain('undermoon_broker_watchers 2');
  clock.pass(1);
  expect((await ask('GET', EPOCH, undefined, headers)).status).toBe(401);
  await addProxies(client, 1);
  expect((await poll).status).toBe(401);
  expect(await stream.text()).not.toContain('event:');
  expect(await client.tokens()).toMatchObject([{ name: 'short', expiresAt }]);
  await client.createToken('next', READ);
  expect(await client.tokens()).toMatchObject([{ name: 'next' }]);
});

test('a join token fetches its payload until it expires, and each use is audited', async () => {
  const { broker, client, clock, ask } = await startBroker({ token: TOKEN });
  await client.createToken('other', {
    ...JOIN_TOKEN,
    hash: '0'.repeat(64),
    payload: 'x'.repeat(16_384),
  });
  await client.createToken('invite', JOIN_TOKEN);
  const joiner = createBrokerClient({ brokers: [broker.address], token: JOIN_SECRET });
  onTestFinished(() => joiner.close());
  expect(await joiner.joinPayload()).toEqual({ payload: JOIN_TOKEN.payload, time: clock.now() });
  const read = (route: string) => ask('GET', `/api/v3/${route}`, undefined, bearer(TOKEN));
  expect((await read('audit?command=fetch-join-payload')).text).toContain('token:invite');
  expect((await read('tokens')).text).not.toMatch(/payload|hash/);
  await expect(broker.client.joinPayload()).rejects.toMatchObject({ code: 'FORBIDDEN' });
  clock.pass(86_400);
  await expect(joiner.joinPayload()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
});

test('inconsistent or misspelled fields of a new token are rejected', async () => {
  const { client } = await startBroker({ token: TOKEN });
  for (const grant of [
    { ...JOIN_TOKEN, expiresAt: undefined },
    { ...JOIN_TOKEN, hash: undefined },
    { ...JOIN_TOKEN, payload: 'é'.repeat(8193) },
    { ...READ, hash: JOIN_TOKEN.hash },
    { ...READ, expiresAt: Date.now() },
    { ...READ, expires: 1 },
  ]) {
    await expect(client.createToken('a', grant)).rejects.toMatchObject({ code: 'INVALID_BODY' });
  }
});

test('a token that is revoked while its request is being received changes nothing', async () => {
  const { broker, client } = await startBroker({ token: TOKEN });
  const secret = await client.createToken('slow', { role: 'admin', clusters: null });
  const slow = request(`http://${broker.address}/api/v3/tokens/spare`, {
    method: 'POST',
    agent: false,
    headers: { ...bearer(secret), expect: '100-continue' },
  });
  const responded = once(slow, 'response');
  await once(slow, 'continue');
  await client.revokeToken('slow');
  slow.end('{"role":"admin"}');
  const [response] = (await responded) as [IncomingMessage];
  expect(response.resume().statusCode).toBe(401);
  expect(await client.tokens()).toEqual([]);
});

test('a restore brings back tokens only on request', async () => {
  const { client, ask } = await startBroker({ token: TOKEN });
  await client.createToken('leaked', READ);
  const backup = await client.metadata();
  await client.revokeToken('leaked');
  await client.createToken('later', READ);
  await client.restoreMetadata(backup);
  expect(await client.tokens()).toMatchObject([{ name: 'later' }]);
  await client.restoreMetadata(backup, { withTokens: true });
  expect(await client.tokens()).toMatchObject([{ name: 'leaked' }]);
  const topology = await ask('GET', '/api/v3/topology', undefined, bearer(TOKEN));
  await expect(client.restoreMetadata(topology.json)).rejects.toMatchObject({ field: 'version' });
});

test('a dump that is put in place of the metadata file brings back no tokens', async () => {
  const { client } = await startBroker({ token: TOKEN });
  await client.createToken('leaked', READ);
  const file = path.join(await createFolder(), 'metadata');
  await writeFile(file, JSON.stringify(await client.metadata()), { mode: 0o644 });
  const restored = await startBroker({ token: TOKEN, storage: { kind: 'file', path: file } });
  expect(await restored.client.tokens()).toEqual([]);
  expect((await stat(file)).mode & 0o777).toBe(0o600);
});

test('a standby broker follows the tokens of its primary', async () => {
  const standby = await startBroker({ token: TOKEN });
  await standby.client.createToken('stale', READ);
  const { broker, client } = await startBroker({
    token: TOKEN,
    replicaAddresses: [standby.broker.address],
    syncMetaInterval: 1,
  });
  await client.createToken('reader', READ);
  await expect
    .poll(() => standby.client.metadata(), POLL)
    .toEqual(metaStoreToJson({ ...broker.state(), timeline: undefined }));
});

test.each([
  [{ role: 'operate', clusters: null }, 1],
  [{ role: 'admin', clusters: [DEMO] }, 1],
  [null, 1],
  [{ role: 'admin', clusters: null }, 0],
] as const)('only admins raise the quorum: %j', async (grant, failureCount) => {
  // Reporters would otherwise expire on a slow machine.
  const clock = Object.assign(new TestClock(), { monotonicMs: () => 0 });
  const { client, ask } = await startBroker({
    token: TOKEN,
    clock,
    allowUnauthenticatedControl: true,
  });
  await addProxies(client, 1);
  const login = grant === null ? {} : bearer(await client.createToken('reporter', grant));
  for (const reporter of ['a', 'b']) {
    const headers = { ...login, [REPORTER_HEADER]: reporter };
    expect((await ask('GET', '/api/v3/failures', undefined, headers)).status).toBe(200);
  }
  const [proxy] = await client.proxyAddresses();
  await client.reportFailure(proxy!, 'coordinator');
  expect(await client.failures()).toHaveLength(failureCount);
});

test('repeated invalid tokens are delayed, and valid ones from the same address are not', async () => {
  const delayed: (() => void)[] = [];
  const clock = Object.assign(new TestClock(), {
    monotonicMs: () => 0,
    after: (_delayMs: number, callback: () => void) => {
      delayed.push(callback);
      return () => undefined;
    },
  });
  const { client, ask } = await startBroker({ token: TOKEN, clock });
  // Drop the timers that the broker sets when it starts.
  delayed.length = 0;
  for (let n = 0; n < 10; n++) await ask('GET', EPOCH, undefined, bearer('guess'));
  const guess = ask('GET', EPOCH, undefined, bearer('guess'));
  await expect.poll(() => delayed, POLL).toHaveLength(1);
  expect(await client.epoch()).toBe(0);
  delayed[0]!();
  expect((await guess).status).toBe(401);
});

test('a request without a token is rejected before its body is read', async () => {
  const { broker } = await startBroker({ token: TOKEN });
  const socket = connect(Number(broker.address.split(':')[1]), '127.0.0.1');
  socket.write('PUT /api/v3/metadata HTTP/1.1\r\nHost: a\r\nContent-Length: 200000000\r\n\r\n');
  expect(await text(socket)).toMatch(/^HTTP\/1.1 401/);
});

test('protected mode refuses to listen beyond loopback without a token', () => {
  const address = '0.0.0.0:0';
  expect(() => createBroker({ address })).toThrow(/token_file.*allow_unauthenticated_control/);
  expect(() => createBroker({ address, token: TOKEN })).not.toThrow();
  expect(() => createBroker({ address, allowUnauthenticatedControl: true })).not.toThrow();
});

test.each([
  ['DELETE', { origin: 'http://page.invalid' }, 403],
  ['DELETE', { origin: 'null' }, 403],
  ['DELETE', { 'sec-fetch-site': 'same-site' }, 403],
  ['DELETE', { host: 'page.invalid', origin: 'http://page.invalid' }, 403],
  ['GET', { host: 'localhost.page.invalid' }, 403],
  ['GET', { host: 'localhost:7799' }, 200],
  ['DELETE', { host: 'localhost:7799', origin: 'http://localhost:7799' }, 404],
  ['DELETE', { 'sec-fetch-site': 'same-origin' }, 404],
])('without a token, a browser request %s %j gets %i', async (method, headers, status) => {
  const { broker } = await startBroker();
  // Unlike fetch, this lets a test set Host.
  const url = `http://${broker.address}/api/v3/proxies/meta/127.0.0.1:1`;
  const statusCode = await new Promise((resolve, reject) => {
    request(url, { method, headers, agent: false }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on('error', reject)
      .end();
  });
  expect(statusCode).toBe(status);
});

test('audits denied requests, and ignores forwarding headers that no broker has signed', async () => {
  const { client, ask } = await startBroker({ token: TOKEN });
  const secret = await client.createToken('viewer', { role: 'read' });
  const forged = {
    'x-forwarded-for': '10.6.6.6',
    'undermoon-forwarded': '10.6.6.6',
    'undermoon-forwarded-signature': 'guess',
  };
  await ask('GET', `/${secret}`, undefined, forged);
  for (const token of [secret, TOKEN]) {
    await ask('DELETE', '/api/v3/tokens/viewer', undefined, { ...forged, ...bearer(token) });
  }
  const { entries } = await client.call('audit', { query: { limit: 3 } });
  expect(
    entries.map((each) => [each.actor, each.outcome, each.remoteAddress, each.detail]),
  ).toEqual([
    ['bootstrap', 'ok', '127.0.0.1', 'token=viewer'],
    ['token:viewer', 'FORBIDDEN', '127.0.0.1', 'method=DELETE route=/api/v3/tokens/:tokenName'],
    ['anonymous', 'UNAUTHORIZED', '127.0.0.1', 'method=GET route=unknown'],
  ]);
});
