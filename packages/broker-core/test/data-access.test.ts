// Sends every route as every role to a broker whose proxies reveal whatever they are asked for.
import { createHash } from 'node:crypto';
import {
  BROKER_ROUTES,
  routePath,
  type BrokerRouteName,
  type RouteContract,
} from '@undermoon/broker-api';
import { TOKEN_ROLES } from '@undermoon/broker-api/internal';
import { encodeSlowEntries } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { addProxies, BACKUP_REPORT, bearer, startBroker } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

const SECRETS = {
  key: 'secret-key',
  value: 'secret-value',
  hash: createHash('sha256').update('secret-password').digest('hex'),
};
const ENTRY = {
  id: 1,
  second: 1,
  durationUs: 1,
  client: '',
  clientName: '',
  user: '',
  args: ['SET', SECRETS.key, SECRETS.value],
  redactedArgs: ['SET', SECRETS.key],
};
/** A server that the caller controls. It would receive the control password or data. */
const HOSTILE = '10.6.6.6:1';

/** A route that the role may use must either reject the body, or not pass it on. */
const BODIES = [
  { command: ['UMCTL', 'KEYSTATS'] },
  { command: ['UMCTL', 'SLOWLOG', 'ENTRIES', '1'] },
  { command: ['UMCTL', 'SLOWLOG', 'CALLERS', HOSTILE] },
  { command: ['UMCTL', 'GETUSERS'] },
  { proxy_address: HOSTILE, nodes: [HOSTILE], replica_addresses: [HOSTILE] },
  { 'redis.replicaof': HOSTILE },
];

async function setUp() {
  const sent: string[] = [];
  const running = await startBroker({
    token: 'bootstrap secret',
    proxyGateway: {
      fetchEpoch: async (proxy) => (sent.push(proxy), null),
      fetchMemory: async (proxy) => (sent.push(proxy), null),
      fetchStatus: async (proxy) => (sent.push(proxy), null),
      relayStatus: async (proxy) => (sent.push(proxy), null),
      relayKeys: async (proxy, _cluster, command) => {
        sent.push(proxy, ...command);
        const reply = command[1] === 'KEYSTATS' ? SECRETS.key : encodeSlowEntries([ENTRY]);
        return { reply, failure: null };
      },
    },
  });
  const { client } = running;
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  const body = { rules: ['>secret-password'] };
  await client.call('setUser', { params: { name: DEMO, user: 'app' }, body });
  await client.changeClusterConfig(DEMO, { backup_archive_id: 'a1' });
  const error = `ERR unknown command 'X.SET', with args beginning with: '${SECRETS.value}'`;
  await client.reportBackup(DEMO, { ...BACKUP_REPORT, error });
  const listReads = async (): Promise<string[]> => {
    const { entries } = await client.call('audit', { query: { command: 'read' } });
    return entries.map(({ actor, cluster, detail }) => `${actor} ${cluster} ${detail}`).toSorted();
  };
  return { ...running, sent, listReads };
}

/** What each role gets from each route, and the reads that the audit log then has. */
const EXPECTED = {
  read: [[], []],
  backup: [['users hash'], ['demo data=users']],
  operate: [
    ['proxyKeys key', 'slowLog key'],
    ['demo data=key-stats', 'demo data=slow-log', 'null data=key-stats'],
  ],
  admin: [
    // Coordinators poll `cluster` and `proxy`, which are not audited.
    [
      'cluster hash',
      'metadata hash',
      'proxy hash',
      'slowLog key',
      'slowLog value',
      'user hash',
      'users hash',
    ],
    ['demo data=slow-log', 'demo data=users', 'null data=metadata'],
  ],
} as const;

test.each(TOKEN_ROLES)('the role %s gets only its data, and is audited', async (role) => {
  const { broker, client, ask, sent, listReads } = await setUp();
  const headers = bearer(await client.createToken('t', { role, clusters: null }));
  const [member = ''] = broker.state().proxies.keys();
  const revealed = new Set<string>();
  for (const [name, route] of Object.entries<RouteContract>(BROKER_ROUTES)) {
    if (role === 'admin' && route.method !== 'GET') continue;
    for (const address of route.path.includes(':address') ? [member, HOSTILE] : [member]) {
      const params = { address, name: DEMO, user: 'app', tokenName: 'x', reporterId: 'r' };
      const path = routePath(name as BrokerRouteName, { ...params, nodeNumber: 4, epoch: 1 });
      for (const body of route.body === undefined ? [undefined] : BODIES) {
        const { text } = await ask(route.method, path, body, headers);
        for (const [kind, secret] of Object.entries(SECRETS))
          if (text.includes(secret)) revealed.add(`${name} ${kind}`);
      }
    }
  }
  const [data, reads] = EXPECTED[role];
  expect([...revealed].toSorted()).toEqual(data);
  expect(await listReads()).toEqual(reads.map((read) => `token:t ${read} role=${role}`));
  expect(JSON.stringify([sent, await client.metadata()])).not.toContain(HOSTILE);
});

test('logs a polled read once in ten minutes, whichever proxy it goes to', async () => {
  const { broker, client, clock, listReads } = await setUp();
  const body = { command: ['UMCTL', 'KEYSTATS'] };
  const pollAt = async (minutes: number): Promise<number> => {
    clock.monotonicMs = () => minutes * 60_000;
    for (const address of broker.state().proxies.keys())
      await client.call('proxyKeys', { params: { address }, body });
    return (await listReads()).length;
  };
  expect([await pollAt(0), await pollAt(9), await pollAt(10)]).toEqual([1, 1, 2]);
});
