import { setTimeout as wait } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import {
  ContractStore,
  type EtcdTokenKind,
  startEtcd,
  startEtcdWithLogins,
  startKubernetesStub,
  StubApiError,
  type SeededRandom,
} from '@undermoon/testkit';
import { programFile } from '../programs.ts';

/** The values of `storage_type` that several brokers can share. */
export const SHARED_STORAGES = ['etcd', 'http', 'kubernetes'] as const;
export type SharedStorageType = (typeof SHARED_STORAGES)[number];

/** `none` is an etcd without users. */
export type EtcdLogins = EtcdTokenKind | 'none';

/** Ends a fault. */
export type Heal = () => Promise<void> | void;

/** The service behind a shared storage. */
export interface SharedStore {
  readonly ports: readonly number[];
  /** Returns the file and the arguments of a broker that reaches `ports` through these relays. */
  getCommand(address: string, relays: readonly string[]): readonly [string, ...string[]];
  /** Returns the leader's URL, or `null` during an election. Omitted if every broker writes. */
  readonly findLeader?: () => Promise<string | null>;
  /** The faults of the service itself, by name. */
  readonly faults: Readonly<Record<string, (random: SeededRandom) => Promise<Heal>>>;
  close(): Promise<void>;
}

const MEMBERS = 3;
/** Shorter than the default, because each fault of the leader lasts until it has been replaced. */
const FAILURE_TIMEOUT_MS = 1500;
const OUTAGE_MS = 1000;
/** It is read from etcd directly, because the brokers' own view is under test. */
const LEADER_RANGE = { key: btoa('/undermoon/leader') };

export function startSharedStore(
  type: SharedStorageType,
  logins: EtcdLogins,
): Promise<SharedStore> {
  if (type === 'etcd') return startEtcdStore(logins);
  return type === 'http' ? startHttpStore() : startConfigMapStore();
}

function getBrokerCommand(address: string, ...flags: string[]): [string, ...string[]] {
  const common = [`--failure-timeout-ms=${FAILURE_TIMEOUT_MS}`, '--log-level=warn'];
  return [programFile('undermoon-broker'), `--address=${address}`, ...common, ...flags];
}

async function startHttpStore(): Promise<SharedStore> {
  const store = new ContractStore();
  await store.listen();
  return {
    ports: [Number(store.address.split(':')[1])],
    getCommand: (address, [relay]) =>
      getBrokerCommand(
        address,
        '--storage-type=http',
        `--http-storage-address=${relay}`,
        '--http-storage-timeout-ms=500',
        `--storage-name=${store.name}`,
        `--storage-password=${store.password}`,
      ),
    faults: {
      'store down': () => failBriefly((isDown) => (store.fault = () => (isDown ? 503 : null))),
    },
    close: () => store.close(),
  };
}

async function startConfigMapStore(): Promise<SharedStore> {
  const stub = await startKubernetesStub();
  const program = fileURLToPath(new URL('config-map-broker.ts', import.meta.url));
  const error = new StubApiError(503, 'ServiceUnavailable', 'the API server is restarting');
  return {
    ports: [Number(new URL(stub.server).port)],
    getCommand: (address, [relay]) => [program, address, `http://${relay}`],
    faults: {
      'store down': () => failBriefly((isDown) => (stub.onRequest = () => (isDown ? error : null))),
    },
    close: () => stub[Symbol.asyncDispose](),
  };
}

async function failBriefly(
  setDown: (isDown: boolean) => unknown,
  durationMs = OUTAGE_MS,
): Promise<Heal> {
  setDown(true);
  await wait(durationMs);
  setDown(false);
  return () => undefined;
}

async function startEtcdStore(logins: EtcdLogins): Promise<SharedStore> {
  const users = logins === 'none' ? null : await startEtcdWithLogins(MEMBERS, logins);
  const etcd = users ?? (await startEtcd(MEMBERS));
  const loginFlags = Object.entries(users?.credentials ?? {}).map(
    ([name, value]) => `--etcd-${name}=${value}`,
  );
  const { members } = etcd;
  return {
    ports: members.map(({ relay }) => relay.port),
    getCommand: (address, relays) =>
      getBrokerCommand(
        address,
        '--storage-type=etcd',
        `--etcd-endpoints=${relays.join(',')}`,
        '--etcd-timeout-ms=500',
        ...loginFlags,
      ),
    findLeader: async () =>
      parseLeaderUrl(
        await (users?.administer('kv/range', LEADER_RANGE) ?? readLeader(etcd.endpoints)),
      ),
    faults: {
      ...(users && {
        'users added': async () => {
          for (let count = 0; count < 5; count++) await users.addUser();
          return () => users.addUser();
        },
      }),
      'member killed': async (random) => {
        const member = random.pick(members);
        await member.kill();
        return () => member.start();
      },
      'member frozen': (random) => {
        const { relay } = random.pick(members);
        relay.freeze();
        return Promise.resolve(() => relay.thaw());
      },
      'members slow': () => {
        for (const { relay } of members) relay.delay(100);
        return Promise.resolve(() => members.forEach(({ relay }) => relay.delay(0)));
      },
      'all members stopped': () =>
        failBriefly(
          (isDown) => members.forEach((each) => each.signal(isDown ? 'SIGSTOP' : 'SIGCONT')),
          2 * FAILURE_TIMEOUT_MS,
        ),
    },
    close: async () => etcd[Symbol.asyncDispose](),
  };
}

async function readLeader(endpoints: readonly string[]): Promise<unknown> {
  for (const endpoint of endpoints) {
    try {
      const response = await fetch(`${endpoint}/v3/kv/range`, {
        method: 'POST',
        signal: AbortSignal.timeout(1000),
        body: JSON.stringify(LEADER_RANGE),
      });
      return await response.json();
    } catch {
      // Try the next member.
    }
  }
  return {};
}

function parseLeaderUrl(range: unknown): string | null {
  const [entry] = (range as { kvs?: { value: string }[] }).kvs ?? [];
  return entry === undefined ? null : (JSON.parse(atob(entry.value)) as { url: string }).url;
}
