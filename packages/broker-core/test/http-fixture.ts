import { createHash } from 'node:crypto';
import {
  createBrokerClient,
  type BackupReport,
  type BrokerClient,
} from '@undermoon/broker-api/client';
import type { CancelTimer, Millis } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { BrokerOptions } from '../src/options.ts';
import { createBroker, type Broker } from '../src/index.ts';
import { address, buildStatuses } from './store-fixture.ts';

/** A clock with manually advanced wall time and real timers. */
export class TestClock {
  #now = 1_700_000_000_000 as Millis;
  now = (): Millis => this.#now;
  monotonicMs = (): number => systemClock.monotonicMs();
  after = (delayMs: number, callback: () => void): CancelTimer =>
    systemClock.after(delayMs, callback);

  pass(seconds: number): void {
    this.#now = (this.#now + seconds * 1000) as Millis;
  }
}

/** The report of an archiver that has just started. */
export const BACKUP_REPORT: BackupReport = {
  archiveId: 'a1',
  location: '/backup',
  mode: 'continuous',
  newestTime: null,
  maxAgeMs: 60_000,
  periods: [],
  error: null,
};

export interface TestResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  readonly json: unknown;
}

export interface RunningBroker {
  readonly broker: Broker;
  readonly client: BrokerClient;
  readonly clock: TestClock;
  /** Sends a raw request with only the given headers. */
  readonly ask: (
    method: string,
    path: string,
    body?: unknown,
    headers?: Record<string, string>,
  ) => Promise<TestResponse>;
}

/** Starts a broker, and a client with its token and certificates. Both are closed after the test. */
export async function startBroker(options: BrokerOptions = {}): Promise<RunningBroker> {
  const running = await openBroker(options);
  onTestFinished(() => closeBroker(running));
  return running;
}

/** Starts one broker for the tests of the enclosing suite that leave its state as `prepare` has made it. */
export function useBroker(
  prepare: (client: BrokerClient) => Promise<unknown>,
  options: BrokerOptions = {},
): () => RunningBroker {
  let running: RunningBroker;
  beforeAll(async () => {
    running = await openBroker(options);
    await prepare(running.client);
  });
  afterAll(() => closeBroker(running));
  return () => running;
}

async function closeBroker({ broker, client }: RunningBroker): Promise<void> {
  await client.close();
  await broker.close({ drainTimeoutMs: 0 });
}

async function openBroker(options: BrokerOptions): Promise<RunningBroker> {
  const clock = new TestClock();
  const broker: Broker = createBroker({
    address: '127.0.0.1:0',
    clock,
    ...options,
    // No proxies run at the test addresses, so fake a healthy status for all of them.
    proxyGateway: {
      fetchStatus: (proxy) => {
        const status = buildStatuses(broker.state()).find((each) => each.proxy === proxy);
        return Promise.resolve(status?.servers ?? null);
      },
      fetchServers: () => Promise.resolve([]),
      checkAcks: () => Promise.resolve(null),
      lacksPrefixes: () => Promise.resolve(false),
      fetchIndexes: () => Promise.resolve(null),
      checkSetting: () => Promise.resolve(null),
      fetchRunIds: async () => [],
      fetchExistingData: () => Promise.resolve([]),
      relayStatus: () => Promise.resolve(null),
      relayKeys: () => Promise.resolve({ reply: '{}', failure: null }),
      fetchRoles: () => Promise.resolve(null),
      fetchUsersInfo: () => Promise.resolve(null),
      ...options.proxyGateway,
    },
  });
  await broker.listen();
  const client = createBrokerClient({
    brokers: [broker.address],
    token: options.token,
    tls: options.tls,
  });
  const ask: RunningBroker['ask'] = async (method, path, body, headers = {}) => {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const response = await fetch(`http://${broker.address}${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body: Buffer.from(text) }),
    });
    return readResponse(response);
  };
  return { broker, client, clock, ask };
}

async function readResponse(response: Response): Promise<TestResponse> {
  const text = await response.text();
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    json = undefined;
  }
  return { status: response.status, headers: response.headers, text, json };
}

/** Registers proxies 1…count, each on its own host. */
export async function addProxies(client: BrokerClient, count: number): Promise<void> {
  for (let n = 1; n <= count; n++) {
    await client.addProxy({
      proxyAddress: `10.0.0.${n}:6001`,
      nodes: [address(`10.0.0.${n}:7001`), address(`10.0.0.${n}:7002`)],
      host: `host-${n}`,
    });
  }
}

/** Returns the header that presents a token. */
export function bearer(token: string): Record<string, string> {
  return { authorization: `Bearer ${token}` };
}

/** The secret of `JOIN_TOKEN`. */
export const JOIN_SECRET = `umt_${'j'.repeat(43)}`;

/** A join token that expires a day after a `TestClock` starts. */
export const JOIN_TOKEN = {
  role: 'join',
  expiresAt: 1_700_086_400,
  hash: createHash('sha256').update(JOIN_SECRET).digest('hex'),
  payload: 'sealed bundle',
} as const;
