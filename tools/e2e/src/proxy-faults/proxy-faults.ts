import { setTimeout as wait } from 'node:timers/promises';
import {
  createProxyServer,
  type ProxyServer,
  type ProxyServerOptions,
} from '@undermoon/proxy-core';
import {
  checkList,
  type FaultRelay,
  type Interceptor,
  RawClient,
  type RedisServer,
  type SeededRandom,
  seededRandom,
  startFaultRelay,
  startRedis,
} from '@undermoon/testkit';
import { FaultClient, type FaultCounts } from './fault-client.ts';
import { RandomFaults } from './random-faults.ts';

const CLIENTS = 12;
const WAIT_MS = 500;
const TIMEOUT_MS = 400;
/** Allows for two connection losses, backend timeouts and a busy machine. */
const BATCH_TIMEOUT_MS = 2 * WAIT_MS + 10 * TIMEOUT_MS + 8000;

/** A proxy configuration to test. */
export interface ProxyVariant {
  readonly name: string;
  readonly options: ProxyServerOptions;
}

export const PROXY_VARIANTS: readonly ProxyVariant[] = [
  { name: 'handles', options: { sockets: 'raw-handle' } },
  { name: 'two loops', options: { sockets: 'raw-handle', threads: 2 } },
  { name: 'shared buffer', options: { sockets: 'shared-buffer' } },
  { name: 'data events', options: { sockets: 'data-events' } },
  {
    name: 'one connection',
    options: {
      sockets: 'raw-handle',
      backendConnNum: 1,
      internalLimits: { backendResendBytesMax: 20_000 },
    },
  },
];

export interface ProxyFaultsOptions {
  readonly seed: number;
  readonly variant: ProxyVariant;
  readonly seconds: number;
  /** The run also lasts until this many replies were right, however slow the machine is. */
  readonly rightMin?: number;
}

export interface ProxyFaultsResult {
  readonly variant: string;
  readonly counts: FaultCounts;
  readonly faults: Readonly<Record<string, number>>;
  readonly info: Readonly<Record<string, number>>;
  /** Empty if the run passed. */
  readonly violations: readonly string[];
}

/**
 * Sends pipelines through a proxy to two real servers while connections are damaged and the second server is
 * killed, frozen and restarted. Checks that every reply matches its command, that no acknowledged write is lost or
 * duplicated, and that no client hangs.
 */
export async function runProxyFaults({
  seed,
  variant,
  seconds,
  rightMin = 0,
}: ProxyFaultsOptions): Promise<ProxyFaultsResult> {
  const random = seededRandom(seed).fork(variant.name);
  const testbed = await startTestbed(random, variant.options);
  const counts: FaultCounts = { right: 0, never: 0, maybe: 0, closed: 0, slowestMs: 0 };
  const violations: string[] = [];
  const clients = Array.from({ length: CLIENTS }, (_, id) => {
    const isStandalone = id % 4 === 3;
    const address = isStandalone ? (testbed.proxy.standaloneAddress ?? '') : testbed.proxy.address;
    const own = { id, isStandalone, address, random: random.fork(`client ${id}`) };
    return new FaultClient({ ...own, timeoutMs: BATCH_TIMEOUT_MS, counts, violations });
  });
  const untilMs = performance.now() + seconds * 1000;
  const isOver = (): boolean =>
    (performance.now() >= untilMs && counts.right >= rightMin) || violations.length > 0;
  const work = clients.map(async (client) => {
    while (!isOver()) await client.batch();
  });
  await Promise.all([...work, injectFaults(testbed, random.fork('strikes'), isOver)]);
  violations.push(...(await checkStoredLists(testbed.redis, clients)));
  const info = await lossInfo(testbed.proxy);
  for (const client of clients) await client.close();
  await testbed.stop();
  return { variant: variant.name, counts, faults: testbed.faults.counts, info, violations };
}

interface Testbed {
  readonly redis: readonly RedisServer[];
  readonly relays: readonly FaultRelay[];
  readonly faults: RandomFaults;
  readonly proxy: ProxyServer;
  /** Sends the same slot assignment again with a higher epoch. */
  announce(): Promise<void>;
  calm(): Promise<void>;
  stop(): Promise<void>;
}

async function startTestbed(random: SeededRandom, options: ProxyServerOptions): Promise<Testbed> {
  // With the append-only file, data survives a process kill.
  const args = ['--appendonly', 'yes', '--appendfsync', 'no', '--save', ''];
  const redis = await Promise.all([startRedis({ args }), startRedis({ args })]);
  const faults = new RandomFaults(random.fork('relays'));
  const intercept = (): Interceptor => faults.createInterceptor();
  const relays = await Promise.all(redis.map((target) => startFaultRelay({ target, intercept })));
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    failureTimeoutMs: WAIT_MS / 4,
    backendTimeoutMs: TIMEOUT_MS,
    backendRetryDelayMs: 20,
    ...options,
  });
  await proxy.listen();
  let epoch = 0;
  const ranges = ['0-8191', '8192-16383'];
  const slotArgs = relays.flatMap(({ address }, i) => [address, '1', ranges[i] ?? '']);
  const announce = async (): Promise<void> => {
    await using admin = await RawClient.connect(proxy.address);
    await admin.command(
      'UMCTL',
      'SETCLUSTER',
      'v2',
      String(++epoch),
      'NOFLAG',
      'test',
      ...slotArgs,
    );
  };
  await announce();
  return {
    redis,
    relays,
    faults,
    proxy,
    announce,
    async calm() {
      faults.isEnabled = false;
      for (const relay of relays) relay.cut();
      for (const server of redis) if (!server.isRunning) await server.restart();
    },
    async stop() {
      proxy.destroy();
      await Promise.all(relays.map((relay) => relay.close()));
      await Promise.all(redis.map((server) => server.stop()));
    },
  };
}

/** Injects server-level faults one at a time. At the end, cuts any stalled connections and stops injecting faults. */
async function injectFaults(
  testbed: Testbed,
  random: SeededRandom,
  isOver: () => boolean,
): Promise<void> {
  const [, victim] = testbed.redis;
  while (!isOver()) {
    await wait(50 + random.int(250));
    const relay = random.pick(testbed.relays);
    const what = random.pick(['cut', 'refuse', 'kill', 'freeze', 'announce', 'outage']);
    testbed.faults.count(what);
    if (what === 'cut') relay.cut();
    else if (what === 'announce') await testbed.announce();
    else if (what === 'refuse' || what === 'outage') {
      relay.refuse(true);
      relay.cut();
      // An outage lasts longer than commands wait.
      await wait(what === 'refuse' ? random.int(WAIT_MS) : WAIT_MS + 300);
      relay.refuse(false);
    } else if (what === 'kill') {
      await victim?.kill('SIGKILL');
      await wait(random.int(WAIT_MS));
      await victim?.restart();
    } else {
      await victim?.kill('SIGSTOP');
      await wait(random.int(2 * TIMEOUT_MS));
      await victim?.kill('SIGCONT');
    }
  }
  // The proxy has no timeout for blocking commands, so a stalled connection would hang its client.
  await testbed.calm();
}

async function checkStoredLists(
  servers: readonly RedisServer[],
  clients: readonly FaultClient[],
): Promise<string[]> {
  const faults: string[] = [];
  for (const ledger of clients.flatMap((client) => client.ledgers)) {
    const stored: string[] = [];
    for (const server of servers) {
      await using direct = await RawClient.connect(server.address);
      const reply = await direct.command('LRANGE', ledger.key, '0', '-1');
      if (reply.type !== 'array') throw new Error(`no list from ${server.address}`);
      for (const item of reply.items) if (item.type === 'bulk') stored.push(item.value.toString());
    }
    faults.push(
      ...checkList(ledger.pushes, stored).map(({ message }) => `${ledger.key}: ${message}`),
    );
  }
  return faults;
}

async function lossInfo(proxy: ProxyServer): Promise<Readonly<Record<string, number>>> {
  await using admin = await RawClient.connect(proxy.address);
  const reply = await admin.command('INFO', 'undermoon');
  const text = 'value' in reply ? String(reply.value) : '';
  const found = text.matchAll(/^backend_commands_(\w+):(\d+)/gm);
  return Object.fromEntries([...found].map(([, name = '', value]) => [name, Number(value)]));
}
