// Tests bearer token authentication and the other access checks.
import { request } from 'node:http';
import { REPORTER_HEADER } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { expect, test } from 'vitest';
import { addProxies, startBroker } from './http-fixture.ts';

const TOKEN = 'a long secret';

test('changes require the token and reads do not', async () => {
  const { broker, client: stranger, ask } = await startBroker({ token: TOKEN });
  const known = createBrokerClient({ brokers: [broker.address], token: TOKEN });
  const refused = { code: 'UNAUTHORIZED' };
  await expect(addProxies(stranger, 1)).rejects.toMatchObject(refused);
  await addProxies(known, 1);
  expect(await stranger.proxyAddresses()).toHaveLength(1);
  for (const given of ['Bearer wrong', `bearer${TOKEN}`, TOKEN, 'Bearer ']) {
    const answer = await ask('DELETE', '/api/v3/proxies/meta/127.0.0.1:1', undefined, {
      authorization: given,
    });
    expect(answer.status).toBe(401);
  }
  expect(await stranger.proxyAddresses()).toHaveLength(1);
  await known.close();
});

test('pushes to a standby broker use the same token', async () => {
  const standby = await startBroker({ token: TOKEN });
  const { broker } = await startBroker({
    token: TOKEN,
    replicaAddresses: [standby.broker.address],
    syncMetaInterval: 1,
  });
  const known = createBrokerClient({ brokers: [broker.address], token: TOKEN });
  await addProxies(known, 1);
  await expect.poll(() => standby.client.proxyAddresses(), { timeout: 20_000 }).toHaveLength(1);
  await known.close();
});

test.each([
  ['without the token do not count', {}, 1],
  ['with the token count', { authorization: `Bearer ${TOKEN}` }, 0],
])('reporters %s towards the quorum', async (_, login, failureCount) => {
  const { broker, ask } = await startBroker({ token: TOKEN });
  const known = createBrokerClient({ brokers: [broker.address], token: TOKEN });
  await addProxies(known, 1);
  for (const reporter of ['a', 'b']) {
    await ask('GET', '/healthz', undefined, { ...login, [REPORTER_HEADER]: reporter });
  }
  const [proxy] = await known.proxyAddresses();
  await known.reportFailure(proxy!, 'coordinator');
  expect(await known.failures()).toHaveLength(failureCount);
  await known.close();
});

test.each([
  ['DELETE', { origin: 'http://page.invalid' }, 401],
  ['DELETE', { origin: 'null' }, 401],
  ['DELETE', { 'sec-fetch-site': 'same-site' }, 401],
  ['DELETE', { host: 'page.invalid', origin: 'http://page.invalid' }, 401],
  ['GET', { host: 'localhost.page.invalid' }, 401],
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
