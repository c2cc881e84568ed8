import { setTimeout as wait } from 'node:timers/promises';
import { type ClientPort, HOST_PORTS } from '@undermoon/cluster-meta';
import { getErrorMessage, getOrCreate } from '@undermoon/runtime';
import { slotTags, within } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { createCluster } from 'redis';
import type { SentinelChange } from './judges.ts';

const PAUSE_MS = 500;
const TIMEOUT_MS = 7000;

/** Close enough together that every shard has some. */
export const MARKED_SLOTS: readonly number[] = Array.from(
  { length: 16 },
  (_, index) => 512 + 1024 * index,
);

/** Every cluster has this key in each marked slot, with its own name as the value. */
export function getNameKey(slot: number): string {
  return `{${slotTags()[slot]}}name`;
}

/** Only this cluster has this list in each marked slot. */
export function getListKey(cluster: string, slot: number): string {
  return `{${slotTags()[slot]}}orders:${cluster}`;
}

export interface Login {
  readonly username: string;
  readonly password: string;
  readonly tls: { readonly ca: string };
}

interface Connection {
  readonly name: string;
  /** The only host that it uses. Absent if it discovers the others. */
  readonly host?: string;
  readonly get: (key: string) => Promise<string | null>;
  /** RPUSHX, which cannot put a key into the wrong cluster. Absent if the client only reads. */
  readonly append?: (key: string, value: string) => Promise<number>;
  readonly close: () => void;
}

export interface RunningClient extends Connection {
  readonly reached: Set<string>;
  /** The number of consecutive slots in which its latest commands have succeeded. */
  successes: number;
  lastError: string;
}

/** The stock clients of one cluster, on every kind of port. They are configured once, and never restarted. */
export class Application {
  readonly cluster: string;
  readonly firstHosts: readonly string[];
  readonly clients: readonly RunningClient[];
  /** The acknowledged values of each list. */
  readonly written: Map<string, string[]> = new Map();
  readonly sentinelEvents: SentinelChange[] = [];
  /** By Sentinel host, the master that a subscriber believes in. It is forgotten when the subscriber loses its connection. */
  readonly #announced = new Map<string, string>();
  readonly #subscribers: readonly Redis[];
  readonly #loops: readonly Promise<void>[];
  readonly #stopping = new AbortController();

  constructor(cluster: string, hosts: readonly string[], login: Login | undefined) {
    this.cluster = cluster;
    this.firstHosts = hosts;
    for (const slot of MARKED_SLOTS) this.written.set(getListKey(cluster, slot), []);
    this.clients = [...openIoredis(cluster, hosts, login), openNodeRedis(hosts, login)].map(
      (connection) => ({
        ...connection,
        reached: new Set(),
        successes: 0,
        lastError: 'none',
      }),
    );
    this.#loops = this.clients.map((client) => this.#run(client));
    this.#subscribers = hosts.map((host) =>
      new Redis({
        host,
        port: HOST_PORTS.sentinel,
        enableReadyCheck: false,
        keepAlive: 1000,
        tls: login?.tls,
      })
        .on('error', ignoreError)
        .on('close', () => this.#announced.delete(host))
        .on('message', (_, message) => {
          const [name, from = '', , to = ''] = message.split(' ');
          if (name !== cluster) return;
          this.sentinelEvents.push({ cluster, from, to });
          this.#announced.set(host, to);
        }),
    );
  }

  /** Starts to record `sentinelEvents`. */
  async subscribe(): Promise<void> {
    await Promise.all(this.#subscribers.map((each) => each.subscribe('+switch-master')));
  }

  /** Checks whether the subscriber of a Sentinel knows its answer, from an event or from the first lookup since it connected. */
  isAnnounced(host: string, answer: string): boolean {
    const subscriber = this.#subscribers[this.firstHosts.indexOf(host)];
    return (
      subscriber?.status !== 'ready' || getOrCreate(this.#announced, host, () => answer) === answer
    );
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#loops);
    for (const subscriber of this.#subscribers) subscriber.disconnect();
  }

  async #run(client: RunningClient): Promise<void> {
    for (let count = 0; !this.#stopping.signal.aborted; count++) {
      const slot = MARKED_SLOTS[count % MARKED_SLOTS.length] ?? 0;
      try {
        await within('a reply', this.#use(client, slot, `${client.name} ${count}`), TIMEOUT_MS);
        client.successes++;
      } catch (error) {
        client.successes = 0;
        client.lastError = getErrorMessage(error);
      }
      // A check waits for a success in every marked slot.
      if (client.successes === 0 || client.successes >= MARKED_SLOTS.length) await wait(PAUSE_MS);
    }
    client.close();
  }

  async #use({ get, append, reached }: RunningClient, slot: number, value: string): Promise<void> {
    const name = await get(getNameKey(slot));
    reached.add(name ?? 'an empty server');
    if (name !== this.cluster) throw new Error(`the name in slot ${slot} is ${name}`);
    if (append === undefined) return;
    const key = getListKey(this.cluster, slot);
    if ((await append(key, value)) > 0) this.written.get(key)?.push(value);
    else reached.add(`a server without ${key}`);
  }
}

/** Connections fail in every fault. The commands show whether a client recovers. */
function ignoreError(): void {}

function openIoredis(
  cluster: string,
  hosts: readonly string[],
  login: Login | undefined,
): Connection[] {
  const listAddresses = (port: ClientPort | 'proxy') =>
    hosts.map((host) => ({ host, port: HOST_PORTS[port] }));
  // Without these, a client waits for the TCP timeout of a host that has lost power.
  const redisOptions = { ...login, socketTimeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS };
  const clusterOptions = {
    redisOptions,
    slotsRefreshInterval: TIMEOUT_MS,
    slotsRefreshTimeout: TIMEOUT_MS,
  };
  const sentinelOptions = {
    name: cluster,
    sentinels: listAddresses('sentinel'),
    failoverDetector: true,
    disconnectTimeout: PAUSE_MS,
    sentinelCommandTimeout: TIMEOUT_MS,
    ...(login && { enableTLSForSentinelMode: true, sentinelTLS: login.tls }),
  };
  const sentinel = new Redis({ ...redisOptions, ...sentinelOptions });
  // As the Sentinel guide advises: ioredis gives up for good if `+switch-master` arrives during a lookup.
  const reconnect = (): void => void sentinel.connect().catch(ignoreError);
  sentinel.on('end', reconnect);
  return [
    toWriter('cluster ports', new Cluster(listAddresses('proxy'), clusterOptions)),
    toReader(
      'replica ports',
      new Cluster(listAddresses('replica'), { ...clusterOptions, scaleReads: 'slave' }),
    ),
    {
      ...toWriter('Sentinel ports', sentinel),
      close: () => sentinel.off('end', reconnect).disconnect(),
    },
    ...hosts.flatMap((host) => [
      {
        host,
        ...toWriter(
          `standalone port of ${host}`,
          new Redis(HOST_PORTS.standalone, host, redisOptions),
        ),
      },
      {
        host,
        ...toReader(`reader port of ${host}`, new Redis(HOST_PORTS.reader, host, redisOptions)),
      },
    ]),
  ];
}

function toReader(ports: string, client: Redis | Cluster): Connection {
  client.on('error', ignoreError);
  return {
    name: `ioredis on the ${ports}`,
    get: (key) => client.get(key),
    close: () => client.disconnect(),
  };
}

function toWriter(ports: string, client: Redis | Cluster): Connection {
  return { ...toReader(ports, client), append: (key, value) => client.rpushx(key, value) };
}

function openNodeRedis(hosts: readonly string[], login: Login | undefined): Connection {
  const socket = {
    socketTimeout: TIMEOUT_MS,
    connectTimeout: TIMEOUT_MS,
    reconnectStrategy: PAUSE_MS,
  };
  const client = createCluster({
    rootNodes: hosts.map((host) => ({ socket: { host, port: HOST_PORTS.proxy } })),
    defaults: {
      ...(login && { username: login.username, password: login.password }),
      pingInterval: 2000,
      socket: login ? { ...socket, tls: true, ...login.tls } : socket,
    },
  });
  const connected = client.on('error', ignoreError).connect();
  return {
    name: 'node-redis on the cluster ports',
    get: (key) => connected.then(() => client.get(key)),
    append: (key, value) => client.rPushX(key, value),
    close: () => client.destroy(),
  };
}
