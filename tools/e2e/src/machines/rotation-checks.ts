import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { get } from 'node:https';
import { setTimeout as wait } from 'node:timers/promises';
import { connect } from 'node:tls';
import { getReplyText } from '@undermoon/resp';
import { RedisControlClient, type RedisCredentials } from '@undermoon/resp/node';
import { until } from '@undermoon/testkit';
import { ADMIN_DIR, CREDENTIALS, type Site } from './site.ts';

const TIMEOUT_MS = 60_000;
const ROUND_PAUSE_MS = 500;
const PROXY_PORT = 6001;
const CONTROL_PORT = 16_001;
const COORDINATOR_PORT = 6699;
const BROKER_PORT = 7799;
const REDIS_PORTS = [7001, 7002];

/** The credentials that docs/guides/hardening.md rotates. */
interface Credentials {
  readonly ca: string;
  readonly control: RedisCredentials;
  readonly redis: RedisCredentials;
  readonly shop: RedisCredentials;
  readonly tokens: readonly string[];
}

export function readCredentials(site: Site): Credentials {
  const readOwn = (name: string): string =>
    site.machines[0].readFile(`${ADMIN_DIR}/${name}`).trim();
  return {
    ca: site.machines[2].readFile(`${CREDENTIALS}/ca.crt`),
    control: { username: 'undermoon', password: site.readSecret('control-password') },
    redis: { username: null, password: site.readSecret('redis-password') },
    shop: { username: 'shop', password: readOwn('shop.password') },
    tokens: [site.readSecret('broker-token'), readOwn('monitoring.token')],
  };
}

/**
 * Keeps closing the internal connections that carry no client commands, so that the processes must log in again with
 * whatever credentials they have at that moment.
 */
export class Reconnector {
  readonly #site: Site;
  readonly #history: readonly string[];
  readonly #running: Promise<void>;
  readonly #closed = { proxies: 0, servers: 0 };
  #rounds = 0;
  #isStopped = false;

  static async start(site: Site): Promise<Reconnector> {
    return new Reconnector(site, await readHistory(site));
  }

  private constructor(site: Site, history: readonly string[]) {
    this.#site = site;
    this.#history = history;
    this.#running = this.#run();
    // `waitForRound` reports the error.
    this.#running.catch(() => undefined);
  }

  /** Waits until a round that starts after this call is complete. */
  async waitForRound(): Promise<void> {
    const target = this.#rounds + 2;
    const done = until('a round', () => this.#rounds >= target, { timeoutMs: TIMEOUT_MS });
    await Promise.race([done, this.#running]);
  }

  /** Stops, makes the replicas reconnect, and checks that no role changed and no login failed. */
  async finish(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    const site = this.#site;
    const closed = await Promise.all(
      listAddresses(site, REDIS_PORTS).map((address) =>
        send(site, address, 'redis', 'CLIENT KILL TYPE master'),
      ),
    );
    assert.equal(closed.filter((count) => count === '1').length, 2);
    const isInSync = async (): Promise<boolean> =>
      (await readFields(site, REDIS_PORTS, /master_link_status:up/g)).filter(Boolean).length === 2;
    await until('the replicas have reconnected', isInSync, { timeoutMs: TIMEOUT_MS });
    assert.deepEqual(await readHistory(site), this.#history);
    assert.ok(this.#closed.proxies > 0 && this.#closed.servers > 0);
    console.info(`# closed connections: ${JSON.stringify(this.#closed)}`);
  }

  async #run(): Promise<void> {
    const site = this.#site;
    while (!this.#isStopped) {
      for (const address of listAddresses(site, [CONTROL_PORT])) {
        const clients = await send(site, address, 'control', 'CLIENT LIST');
        for (const [, id] of clients.matchAll(/^id=(\d+) .* user=undermoon/gm)) {
          if ((await send(site, address, 'control', `CLIENT KILL ID ${id}`)) === '1') {
            this.#closed.proxies += 1;
          }
        }
      }
      // The servers of the spare.
      for (const address of listAddresses(site, REDIS_PORTS).slice(-2)) {
        this.#closed.servers += Number(
          await send(site, address, 'redis', 'CLIENT KILL TYPE normal'),
        );
      }
      this.#rounds += 1;
      await wait(ROUND_PAUSE_MS);
    }
  }
}

/** Checks that every process rejects the old credentials and accepts the current ones. */
export async function expectRejected(site: Site, old: Credentials): Promise<void> {
  const now = readCredentials(site);
  const logins = [
    [[CONTROL_PORT, COORDINATOR_PORT], 'control'],
    [[PROXY_PORT], 'shop'],
    [REDIS_PORTS, 'redis'],
  ] as const;
  const logIn = (address: string, { username, password }: RedisCredentials): Promise<string> =>
    call(address, now.ca, null, `AUTH ${username ?? 'default'} ${password}`);
  for (const [ports, name] of logins) {
    // The spare knows no users.
    for (const address of listAddresses(site, ports).slice(0, name === 'shop' ? 2 : undefined)) {
      assert.equal(await logIn(address, now[name]), 'OK', `${name} at ${address}`);
      assert.match(await logIn(address, old[name]), /^WRONGPASS/, `${name} at ${address}`);
    }
  }
  const shared = { username: null, password: site.readSecret('password') };
  assert.match(await logIn(listAddresses(site, [PROXY_PORT])[0] ?? '', shared), /^WRONGPASS/);
  for (const address of listAddresses(site, [BROKER_PORT])) {
    for (const token of now.tokens) assert.equal(await request(address, now.ca, token), 200);
    for (const token of old.tokens) assert.equal(await request(address, now.ca, token), 401);
  }
  assert.ok(!now.ca.includes(old.ca.trim()), 'the old CA is still trusted');
  const newCa = new X509Certificate(now.ca);
  for (const { host } of site.machines) {
    for (const port of [PROXY_PORT, CONTROL_PORT, COORDINATOR_PORT, BROKER_PORT, ...REDIS_PORTS]) {
      const socket = connect({ host: host.ip, port, ca: now.ca });
      await once(socket, 'secureConnect');
      assert.ok(socket.getPeerX509Certificate()?.checkIssued(newCa));
      socket.destroy();
    }
  }
}

/** Reads the values that change with a restart, a failover, a full sync or a failed login at a proxy. */
async function readHistory(site: Site): Promise<string[]> {
  return [
    ...(await readFields(site, REDIS_PORTS, /^(?:run_id|role|master_replid2?|sync_full):.*/gm)),
    ...(await readFields(site, [CONTROL_PORT], /^(?:run_id|acl_access_denied_auth):.*/gm)),
  ];
}

function readFields(site: Site, ports: readonly number[], pattern: RegExp): Promise<string[]> {
  const login = ports.includes(CONTROL_PORT) ? 'control' : 'redis';
  return Promise.all(
    listAddresses(site, ports).map(async (address) => {
      const info = await send(site, address, login, 'INFO');
      assert.match(info, /run_id/);
      return info.match(pattern)?.join(' ') ?? '';
    }),
  );
}

function listAddresses(site: Site, ports: readonly number[]): string[] {
  return site.machines.flatMap(({ host }) => ports.map((port) => `${host.ip}:${port}`));
}

function send(
  site: Site,
  address: string,
  login: 'control' | 'redis',
  command: string,
): Promise<string> {
  const credentials = readCredentials(site);
  return call(address, credentials.ca, credentials[login], command);
}

/** Sends a command on a new connection and returns the reply as text, even an error. */
async function call(
  address: string,
  ca: string,
  credentials: RedisCredentials | null,
  command: string,
): Promise<string> {
  const timeouts = { connectTimeoutMs: TIMEOUT_MS, commandTimeoutMs: TIMEOUT_MS };
  const client = new RedisControlClient({ address, tls: { ca }, credentials, ...timeouts });
  const reply = await client.call(command.split(' '));
  client.destroy();
  if (reply.ok) return getReplyText(reply.value) ?? '';
  if (reply.code === 'ERROR_REPLY') return reply.message;
  throw new Error(`${address}: ${command}: ${reply.message}`);
}

function request(address: string, ca: string, token: string): Promise<number | undefined> {
  const options = { ca, agent: false, headers: { authorization: `Bearer ${token}` } };
  return new Promise((resolve, reject) => {
    get(`https://${address}/api/v3/clusters/names`, options, (response) =>
      resolve(response.resume().statusCode),
    ).on('error', reject);
  });
}
