// Sends random and damaged requests. fast-check prints the seed of a failure.
import { connect } from 'node:net';
import { BROKER_ROUTES, type BrokerRoute } from '@undermoon/broker-api';
import { silentLogger } from '@undermoon/runtime';
import { chooseSeed, sizeForTier } from '@undermoon/testkit';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { storeViolations } from '../src/core/state/invariants.ts';
import { addProxies, bearer, startBroker, TestClock, type RunningBroker } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

const TOKEN = 'bootstrap-secret';
const RUNS = {
  numRuns: sizeForTier({ full: 400, long: 100_000 }),
  seed: chooseSeed(undefined),
};
const TIMEOUT = { timeout: sizeForTier({ full: 60_000, long: 1_800_000 }) };

const segments = fc.oneof(
  fc.constantFrom(
    'demo',
    '10.0.0.1:6001',
    '4',
    '8',
    '-1',
    '1e9',
    '..',
    '%',
    '%00',
    '%2e%2e',
    '__proto__',
    '',
  ),
  fc.string({ unit: 'grapheme' }).map(encodeURIComponent),
);
const queries = fc
  .array(
    fc.tuple(
      fc.constantFrom('force', 'dry_run', 'node', 'limit', 'offset', 'cluster', 'tokens'),
      fc.oneof(fc.constant('true'), segments),
    ),
    { maxLength: 2 },
  )
  .map((pairs) => pairs.map((pair) => pair.join('=')).join('&'));
const values = fc.oneof(
  fc.constantFrom<unknown>(
    4,
    'read',
    'mem-broker-0.2',
    '10.0.0.9:6001',
    ['10.0.0.9:7001', '10.0.0.9:7002'],
    ['demo'],
    ['on', '~*'],
  ),
  fc.jsonValue({ maxDepth: 2 }),
);
const fields = fc.constantFrom(
  'node_number',
  'cluster_node_number',
  'proxy_address',
  'nodes',
  'host',
  'role',
  'clusters',
  'rules',
  'requests',
  'version',
  'slot_range',
  'cluster_name',
  'migration_scan_count',
  '__proto__',
);
const bodies = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.dictionary(fields, values, { maxKeys: 3 }).map((value) => JSON.stringify(value)),
  },
  fc.json(),
  fc.string({ unit: 'binary' }),
  fc.constant('['.repeat(20_000) + ']'.repeat(20_000)),
);
const headers = fc.array(
  fc.tuple(
    fc.constantFrom(
      'Accept-Encoding',
      'Content-Type',
      'If-None-Match',
      'Origin',
      'X-Request-Id',
      'User-Agent',
      'Undermoon-Reporter',
      'Undermoon-Mass-Failure',
      'Undermoon-Forwarded',
    ),
    fc.string(),
  ),
  { maxLength: 2 },
);
const routes = fc.constantFrom<BrokerRoute>(...Object.values(BROKER_ROUTES));

function createRequests(authorization: fc.Arbitrary<string>): fc.Arbitrary<Buffer> {
  return fc
    .tuple(routes, segments, segments, queries, headers, bodies, authorization)
    .map(([{ method, path }, first, second, query, extra, body, login]) => {
      const target = path.replace(/:\w+/, () => first).replace(/\/:[a-z]\w+/, () => `/${second}`);
      const head = [
        `${method} ${target}?${query} HTTP/1.1`,
        'Host: localhost',
        'Connection: close',
        `Authorization: ${login}`,
        `Content-Length: ${Buffer.byteLength(body)}`,
        ...extra.map((pair) => pair.join(': ')),
      ];
      return Buffer.from(`${head.join('\r\n')}\r\n\r\n${body}`);
    });
}

/** Resolves with whatever arrives before the connection closes. `end` keeps an incomplete request from hanging. */
function exchange(
  { broker }: RunningBroker,
  request: Buffer,
  send: 'write' | 'end',
): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    const socket = connect(Number(broker.address.split(':')[1]), '127.0.0.1')
      .on('data', (chunk) => (response += chunk.toString('latin1')))
      .on('error', () => undefined)
      .on('close', () => resolve(response));
    socket[send](request);
  });
}

async function start(): Promise<RunningBroker & { readonly errors: readonly unknown[] }> {
  const errors: unknown[] = [];
  const silentProxy = (): Promise<null> => Promise.resolve(null);
  // Failed logins are forgotten faster than they occur, so that none is delayed.
  let nowMs = 0;
  const running = await startBroker({
    token: TOKEN,
    clock: Object.assign(new TestClock(), { monotonicMs: () => (nowMs += 10_000) }),
    logger: { ...silentLogger, error: (entry) => void errors.push(entry) },
    scaleSyncTimeoutMs: 0,
    proxyGateway: {
      fetchEpoch: silentProxy,
      fetchMemory: silentProxy,
      fetchUsersInfo: silentProxy,
      requestCancel: () => Promise.resolve('unknown'),
    },
  });
  await addProxies(running.client, 6);
  await running.client.createCluster(DEMO, { nodeNumber: 4 });
  return { ...running, errors };
}

test(
  'no request of an admin causes an internal error or an inconsistent state',
  TIMEOUT,
  async () => {
    const running = await start();
    const property = fc.property(
      createRequests(fc.constant(`Bearer ${TOKEN}`)),
      async (request) => {
        expect(await exchange(running, request, 'write')).not.toContain(TOKEN);
        expect(running.errors).toEqual([]);
        expect(storeViolations(running.broker.state())).toEqual([]);
      },
    );
    await fc.assert(property, RUNS);
    const audit = await running.ask('GET', '/api/v3/audit', undefined, bearer(TOKEN));
    expect(audit.text, 'some requests must reach the store').toMatch(
      /"outcome":"(?!UNAUTHORIZED|FORBIDDEN)[A-Z]/,
    );
  },
);

test(
  'no request without a valid token reads or changes anything, however damaged',
  TIMEOUT,
  async () => {
    const running = await start();
    const before = running.broker.state();
    const logins = fc.oneof(
      fc.string(),
      fc.string().map((text) => `Bearer ${text}`),
      fc.constant(`Bearer ${TOKEN.slice(2)}`),
    );
    const damage = fc.array(fc.tuple(fc.nat(200), fc.nat(255)), { maxLength: 2 });
    const property = fc.property(createRequests(logins), damage, async (request, changes) => {
      const damaged = Buffer.from(request);
      for (const [at, byte] of changes) damaged[at % damaged.length] = byte;
      const response = await exchange(running, damaged, 'end');
      const isPublic = /^GET \/(?:healthz|readyz|api\/v3\/(?:openapi\.json|clock))/.test(
        String(request),
      );
      expect(response).toMatch(isPublic ? /^(?:$|HTTP\/1.1 [234])/ : /^(?:$|HTTP\/1.1 4)/);
      expect(running.broker.state()).toBe(before);
      expect(running.errors).toEqual([]);
    });
    await fc.assert(property, RUNS);
  },
);
