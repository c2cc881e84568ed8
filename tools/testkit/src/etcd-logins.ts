import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type EtcdCluster, startEtcd } from './etcd-server.ts';

/** The values of etcd's `--auth-token`. */
export type EtcdTokenKind = 'simple' | 'jwt';

/** An etcd cluster that has users. */
export interface EtcdWithLogins extends EtcdCluster {
  /** A user that may read and write only the keys under `/undermoon/`. */
  readonly credentials: { readonly username: string; readonly password: string };
  /** Calls a route under `/v3/` as root, on the first member that responds. */
  administer(route: string, body?: object): Promise<unknown>;
  /** Adds an unrelated user, which outdates every JWT. */
  addUser(): Promise<void>;
}

const PASSWORD = 'example';

/** Starts `size` members, and enables logins. */
export async function startEtcdWithLogins(
  size: number,
  tokens: EtcdTokenKind,
): Promise<EtcdWithLogins> {
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-jwt-'));
  const key = path.join(directory, 'key.pem');
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeFile(key, privateKey.export({ type: 'sec1', format: 'pem' }));
  const etcd = await startEtcd(size, null, {
    'auth-token': tokens === 'jwt' ? `jwt,priv-key=${key},sign-method=ES256,ttl=1h` : 'simple',
    'bcrypt-cost': '4',
  });
  const administer = async (route: string, body: object = {}): Promise<unknown> => {
    const failures: unknown[] = [];
    for (const endpoint of etcd.endpoints) {
      try {
        const login = await post(endpoint, 'auth/authenticate', {
          name: 'root',
          password: PASSWORD,
        });
        const { token = '' } = (await login.json()) as { token?: string };
        const response = await post(endpoint, route, body, token);
        if (response.ok) return await response.json();
        failures.push(await response.text());
      } catch (error) {
        failures.push(error);
      }
    }
    throw new Error(`etcd failed ${route}: ${failures.join('; ')}`);
  };
  for (const name of ['root', 'broker']) {
    await administer('auth/user/add', { name, password: PASSWORD });
    await administer('auth/role/add', { name });
    await administer('auth/user/grant', { user: name, role: name });
  }
  const perm = { permType: 'READWRITE', key: btoa('/undermoon/'), range_end: btoa('/undermoon0') };
  await administer('auth/role/grant', { name: 'broker', perm });
  await administer('auth/enable');
  return {
    ...etcd,
    credentials: { username: 'broker', password: PASSWORD },
    administer,
    addUser: async () => {
      await administer('auth/user/add', { name: randomUUID(), password: PASSWORD });
    },
    [Symbol.asyncDispose]: async () => {
      await etcd[Symbol.asyncDispose]();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

function post(endpoint: string, route: string, body: object, token = ''): Promise<Response> {
  return fetch(`${endpoint}/v3/${route}`, {
    method: 'POST',
    signal: AbortSignal.timeout(10_000),
    headers: token === '' ? {} : { authorization: token },
    body: JSON.stringify(body),
  });
}
