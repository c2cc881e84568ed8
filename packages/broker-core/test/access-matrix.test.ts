// Sends every route as every kind of caller. The expected rights are written out here, apart from the route table, so
// that widening a route takes two changes. A route that is not listed must be for unlimited admins only.
import { createHash } from 'node:crypto';
import {
  BROKER_ROUTES,
  routePath,
  type BrokerRouteName,
  type MetaStore,
  type TokenGrant,
} from '@undermoon/broker-api';
import { findEtcd, startEtcd } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { BrokerOptions } from '../src/index.ts';
import {
  addProxies,
  BACKUP_REPORT,
  bearer,
  JOIN_SECRET,
  JOIN_TOKEN,
  startBroker,
  type RunningBroker,
} from './http-fixture.ts';
import { clusterName, DEMO } from './store-fixture.ts';

type Routes = readonly BrokerRouteName[];

const PUBLIC: Routes = ['health', 'ready', 'openApi', 'clock'];
const READ_FILTERED: Routes = [
  'version',
  'release',
  'brokers',
  'members',
  'certificate',
  'epoch',
  'topology',
  'clusterNames',
  'proxyAddresses',
  'proxy',
  'drainedProxies',
  'scrapeTargets',
  'failedProxies',
  'failovers',
  'events',
  'problems',
  'backups',
  'clusterRoles',
  'failures',
];
const READ_ONE: Routes = [
  'cluster',
  'clusterInfo',
  'clusterMemory',
  'migrations',
  'userStatus',
  'proxyStatus',
  'stopBlocker',
];
const READ_ALL: Routes = ['metrics', 'watch', 'audit', 'checkResources', 'config'];
const OPERATE_ONE: Routes = [
  'changeClusterConfig',
  'balanceCluster',
  'changeShape',
  'addNodes',
  'addNodesUpTo',
  'deleteFreeNodes',
  'expandCluster',
  'shrinkCluster',
  'scaleCluster',
  'rebalanceCluster',
  'planRebalance',
  'moveSlots',
  'pauseMigrations',
  'resumeMigrations',
  'cancelMigrations',
  'proxyKeys',
  'slowLog',
  'drainProxy',
  'undrainProxy',
  'failover',
  'failoverV2',
];
const BACKUP_ONE: Routes = ['users', 'reportBackup', 'reportBackupCheck'];
const ADMIN_ONE: Routes = [
  'createCluster',
  'deleteCluster',
  ...BACKUP_ONE,
  'user',
  'setUser',
  'deleteUser',
  'changeRole',
  'enableStandby',
  'shapeStandby',
  'reportStandby',
  'requestPromotion',
  'promoteStandby',
];
const LEGACY: Routes = [
  'clusterNames',
  'cluster',
  'proxyAddresses',
  'proxy',
  'failedProxies',
  'failures',
  'reportFailure',
  'failover',
  'failoverV2',
  'commitMigration',
];

// The cluster is deleted last, because the other routes need it.
const ROUTES = (Object.keys(BROKER_ROUTES) as BrokerRouteName[]).toSorted(
  (a, b) => Number(a === 'deleteCluster') - Number(b === 'deleteCluster'),
);
const ADMIN_ALL: Routes = ROUTES.filter((route) => route !== 'joinPayload');
const OTHER = clusterName('elsewhere');
const TOKEN = 'bootstrap secret';
const PASSWORD_HASH = createHash('sha256').update('app secret').digest('hex');

const GRANTS: Readonly<Record<string, readonly [TokenGrant, Routes]>> = {
  read: [{ role: 'read', clusters: null }, [...READ_FILTERED, ...READ_ONE, ...READ_ALL]],
  backup: [
    { role: 'backup', clusters: null },
    [...READ_FILTERED, ...READ_ONE, ...READ_ALL, ...BACKUP_ONE],
  ],
  operate: [
    { role: 'operate', clusters: null },
    [...READ_FILTERED, ...READ_ONE, ...READ_ALL, ...OPERATE_ONE, 'forgetMember'],
  ],
  admin: [{ role: 'admin', clusters: null }, ADMIN_ALL],
  'read-demo': [{ role: 'read', clusters: [DEMO] }, [...READ_FILTERED, ...READ_ONE]],
  'operate-demo': [
    { role: 'operate', clusters: [DEMO] },
    [...READ_FILTERED, ...READ_ONE, ...OPERATE_ONE],
  ],
  'admin-demo': [
    { role: 'admin', clusters: [DEMO] },
    [...READ_FILTERED, ...READ_ONE, ...OPERATE_ONE, ...ADMIN_ONE],
  ],
  'backup-demo': [
    { role: 'backup', clusters: [DEMO] },
    [...READ_FILTERED, ...READ_ONE, ...BACKUP_ONE],
  ],
  'backup-elsewhere': [{ role: 'backup', clusters: [OTHER] }, READ_FILTERED],
  'admin-elsewhere': [{ role: 'admin', clusters: [OTHER] }, READ_FILTERED],
};

interface Caller {
  readonly name: string;
  readonly headers: Record<string, string>;
  readonly allowed: Routes;
  readonly rejection: 401 | 403;
  /** Text that no response to this caller may contain. */
  readonly hidden: readonly string[];
}

const silentProxy = (): Promise<null> => Promise.resolve(null);
const OPTIONS: BrokerOptions = {
  token: TOKEN,
  failureQuorum: 1,
  proxyGateway: {
    fetchEpoch: silentProxy,
    fetchStatus: silentProxy,
    fetchMemory: silentProxy,
    fetchUsersInfo: silentProxy,
  },
  routes: [
    { method: 'GET', path: '/custom', handle: () => ({}) },
    { method: 'GET', path: '/custom-read', role: 'read', handle: () => ({}) },
  ],
};

async function createCallers(
  { broker, client, ask }: RunningBroker,
  anonymous: Routes,
): Promise<Caller[]> {
  await addProxies(client, 4);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.createCluster(OTHER, { nodeNumber: 4 });
  await client.changeClusterConfig(DEMO, { backup_archive_id: 'a1' });
  await ask('PUT', '/api/v3/clusters/users/demo/app', { rules: ['>app secret'] }, bearer(TOKEN));
  expect(JSON.stringify(await client.metadata())).toContain(PASSWORD_HASH);
  // These put the members into the lists of failures.
  for (const address of broker.state().proxies.keys()) await client.reportFailure(address, 'r');
  const describe = (name: typeof DEMO): string[] => [name, ...listMembers(broker.state(), name)];
  const revoked = await client.createToken('revoked', { role: 'admin', clusters: null });
  await client.revokeToken('revoked');
  await client.createToken('join', JOIN_TOKEN);
  const callers: Caller[] = [
    { name: 'anonymous', headers: {}, allowed: anonymous, rejection: 401, hidden: [PASSWORD_HASH] },
    {
      name: 'revoked',
      headers: bearer(revoked),
      allowed: [],
      rejection: 401,
      hidden: describe(DEMO),
    },
    {
      name: 'bootstrap',
      headers: bearer(TOKEN),
      allowed: ADMIN_ALL,
      rejection: 403,
      hidden: [TOKEN],
    },
    {
      name: 'join',
      headers: bearer(JOIN_SECRET),
      allowed: ['joinPayload'],
      rejection: 403,
      hidden: describe(DEMO),
    },
  ];
  for (const [name, [grant, allowed]] of Object.entries(GRANTS)) {
    const secret = await client.createToken(name, grant);
    const others = [DEMO, OTHER].filter((each) => grant.clusters?.includes(each) === false);
    const hidden = [
      secret,
      ...(allowed.includes('metadata') ? [] : [JOIN_TOKEN.payload]),
      ...others.flatMap(describe),
      ...(allowed.includes('users') ? [] : [PASSWORD_HASH]),
      ...(allowed.includes('tokens') ? [] : [createHash('sha256').update(secret).digest('hex')]),
    ];
    callers.push({ name, headers: bearer(secret), allowed, rejection: 403, hidden });
  }
  return callers;
}

function listMembers({ proxies }: MetaStore, name: string): string[] {
  return [...proxies.values()].flatMap((proxy) =>
    proxy.cluster === name ? [proxy.proxyAddress] : [],
  );
}

async function findViolations(
  { broker, ask }: RunningBroker,
  callers: readonly Caller[],
): Promise<string[]> {
  const [address = ''] = listMembers(broker.state(), DEMO);
  const params = {
    name: DEMO,
    address,
    user: 'none',
    tokenName: 'none',
    reporterId: 'r',
    nodeNumber: 4,
    epoch: 1,
  };
  const violations: string[] = [];
  const check = async (
    caller: Caller,
    method: string,
    path: string,
    isAllowed: boolean,
  ): Promise<void> => {
    const { status, text } = await ask(method, path, undefined, caller.headers);
    const isExpected = isAllowed
      ? status !== 401 && status !== 403 && status < 500
      : status === caller.rejection;
    // The API description has example addresses.
    const hidden = path === routePath('openApi') ? [] : caller.hidden;
    const leaks = hidden.filter((each) => text.includes(each));
    if (!isExpected) violations.push(`${caller.name}: ${method} ${path} got ${status}`);
    if (leaks.length > 0)
      violations.push(`${caller.name}: ${method} ${path} reveals ${leaks.join()}`);
  };
  // Invalid tokens are delayed, so their requests run in the background.
  const delayed: Promise<void>[] = [];
  const send = async (
    method: string,
    path: string,
    isAllowed: (caller: Caller) => boolean,
  ): Promise<void> => {
    for (const caller of callers) {
      const checked = check(caller, method, path, isAllowed(caller));
      if (caller.name === 'revoked') delayed.push(checked);
      else await checked;
    }
  };
  await send('GET', '/custom', ({ allowed }) => allowed === ADMIN_ALL);
  await send('HEAD', routePath('metadata'), ({ allowed }) => allowed === ADMIN_ALL);
  await send('GET', `${routePath('metadata')}/ignored`, ({ allowed }) => allowed === ADMIN_ALL);
  const forced = routePath('failover', { address }, { force: 'true', node: '10.9.9.9:1' });
  await send('POST', forced, ({ allowed }) => allowed.includes('drainProxy'));
  await send('GET', '/api/v3/docs', () => true);
  await send('GET', '/api/v3/unknown', ({ allowed }) => allowed.includes('version'));
  await send('GET', '/custom-read', ({ allowed }) => allowed.includes('metrics'));
  for (const route of ROUTES) {
    const isAllowed = ({ allowed }: Caller): boolean =>
      PUBLIC.includes(route) || allowed.includes(route);
    await send(BROKER_ROUTES[route].method, routePath(route, params), isAllowed);
  }
  await Promise.all(delayed);
  return violations;
}

test('each caller gets exactly its routes and no secrets', { timeout: 60_000 }, async () => {
  const running = await startBroker({ ...OPTIONS, allowUnauthenticatedControl: true });
  const callers = await createCallers(running, LEGACY);
  expect(await findViolations(running, callers)).toEqual([]);
});

test('without allowUnauthenticatedControl, an anonymous caller gets only the public routes', async () => {
  const running = await startBroker(OPTIONS);
  const callers = await createCallers(running, []);
  expect(await findViolations(running, callers.slice(0, 1))).toEqual([]);
});

test.skipIf(findEtcd() === null)(
  'a follower applies the same rights, and knows of token changes at once',
  { timeout: 120_000 },
  async () => {
    const etcd = await startEtcd(1);
    onTestFinished(() => etcd[Symbol.asyncDispose]());
    const storage = {
      kind: 'etcd',
      endpoints: etcd.endpoints,
      timeoutMs: 10_000,
    } as const;
    const leader = await startBroker({ ...OPTIONS, storage });
    const callers = await createCallers(leader, []);
    const follower = await startBroker({ ...OPTIONS, storage });
    await follower.client.reportBackup(DEMO, BACKUP_REPORT);
    expect(await follower.client.backups()).toMatchObject([{ report: BACKUP_REPORT }]);
    expect(await findViolations(follower, callers)).toEqual([]);

    const audit = await leader.ask('GET', '/api/v3/audit?command=drain', undefined, bearer(TOKEN));
    expect(audit.text).toContain('"actor":"token:operate-demo"');
    expect(audit.text).toContain('"remote_address":"127.0.0.1 through 127.0.0.1"');
    const denied = await follower.client.call('audit', { query: { limit: 1000 } });
    expect(denied.entries).toContainEqual(
      expect.objectContaining({ command: 'denied', actor: 'token:read', outcome: 'FORBIDDEN' }),
    );
    const headers = bearer(
      await leader.client.createToken('new', { role: 'read', clusters: null }),
    );
    expect((await follower.ask('GET', '/metrics', undefined, headers)).status).toBe(200);
    await leader.client.revokeToken('new');
    expect((await follower.ask('GET', '/metrics', undefined, headers)).status).toBe(401);
  },
);
