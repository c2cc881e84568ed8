import type { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';

import { AdminError, type NodeAccess } from '@undermoon/admin';
import { UNAVAILABLE_ERROR } from '@undermoon/migration/internal';
import { toServerDatabase } from '@undermoon/slots/internal';

import { withClient, type ImportClient } from './import-client.ts';
import type { ImportTarget } from './import-target.ts';
import { fetchLibraries } from './key-digest.ts';
import { listDatabases, type SourceServer } from './source-server.ts';
import { getTargetDatabase, listOwners } from './target-clients.ts';

const SOURCE_MAJOR_MIN = 5;
/** `SET … PXAT` was added in Redis 6.2. */
const TARGET_VERSION_MIN = [6, 2] as const;

// In these lists, `$` stands for a key. Lower-case arguments are left out of messages.
const SOURCE_COMMANDS = [
  'PING',
  'ROLE',
  'TIME',
  'DBSIZE',
  'SCAN 0',
  'MGET $',
  'DUMP $',
  'PTTL $',
  'TYPE $',
  'GETRANGE $ 0 0',
  'HSCAN $ 0',
  'SSCAN $ 0',
  'ZSCAN $ 0',
  'LLEN $',
  'LRANGE $ 0 0',
  'XRANGE $ - +',
  'XINFO STREAM $',
  'COMMAND GETKEYS get key',
];
const REDIS_7_SOURCE_COMMANDS = ['PEXPIRETIME $'];
const CUT_OVER_COMMANDS = [
  'CONFIG GET min-replicas-to-write',
  'CONFIG SET min-replicas-to-write 0',
  'CLIENT ID',
  'CLIENT KILL id 0',
];
const TARGET_COMMANDS = [
  'PING',
  'CLIENT ID',
  'CLIENT SETNAME name',
  'CLIENT LIST',
  'RANDOMKEY',
  'SET $ value',
  'MSET $ value',
  'RESTORE $ 0 value',
  'DUMP $',
  'XADD $ * field value',
  'HSET $ field value',
  'SADD $ member',
  'SREM $ member',
  'UNLINK $',
  'PTTL $',
  'PEXPIREAT $ 0',
];

/**
 * Checks the version of a source server and the permissions of its user, without changing anything.
 * @throws AdminError IMPORT with every missing permission
 */
export function checkSource(server: SourceServer, isCutOver: boolean): Promise<void> {
  const { address } = server;
  return withClient(address, server, async (client) => {
    const [major, minor] = await fetchVersion(client);
    if (major < SOURCE_MAJOR_MIN) {
      const message = `Cannot import from ${address}: it runs Redis ${major}.${minor}. Upgrade it to Redis ${SOURCE_MAJOR_MIN} or later.`;
      throw new AdminError('IMPORT', message);
    }
    const hasLibraries = /^number_of_libraries:[1-9]/m.test(
      await client.callText('INFO', 'memory'),
    );
    const denied = await findDenied(client, [
      ...SOURCE_COMMANDS,
      ...(major >= 7 ? REDIS_7_SOURCE_COMMANDS : []),
      ...(listDatabases([server]).some((database) => database !== 0) ? ['SELECT 0'] : []),
      ...(hasLibraries ? ['FUNCTION LIST'] : []),
      ...(isCutOver ? CUT_OVER_COMMANDS : []),
    ]);
    if (denied.length === 0) return;
    const isOnlyCutOver = denied.every((name) => /^(?:CONFIG|CLIENT) /.test(name));
    const alternative = isOnlyCutOver ? ', or import without --cut-over' : '';
    throw new AdminError(
      'IMPORT',
      `Cannot import from ${address}: it denies ${denied.join(', ')}. Allow these commands on all keys with ACL SETUSER${alternative}. Nothing was written.`,
    );
  });
}

/** @throws AdminError IMPORT unless the user may make a source's replica reject writes */
export async function checkMayFence(replica: SourceServer): Promise<void> {
  const denied = await withClient(replica.address, replica, (client) =>
    findDenied(client, CUT_OVER_COMMANDS),
  );
  if (denied.length > 0) throw new AdminError('IMPORT', `it denies ${denied.join(', ')}`);
}

/**
 * Checks the versions of the target's masters and the permissions of their user, without changing anything.
 * @throws AdminError IMPORT with every missing permission
 */
export async function checkTargets({ nodes, access }: ImportTarget): Promise<void> {
  for (const { address } of nodes) await checkTarget(address, access);
}

/**
 * Checks that clients can select the databases that those of the source are imported into, and that the servers have them.
 * @throws AdminError IMPORT
 */
export async function checkDatabases(
  target: ImportTarget,
  proxies: NodeAccess,
  sourceDatabases: readonly number[],
): Promise<void> {
  const databases = sourceDatabases.map((database) => getTargetDatabase(target, database));
  const highest = Math.max(0, ...databases);
  if (highest === 0) return;
  const fail = (database: number, reason: string): never => {
    throw new AdminError(
      'IMPORT',
      `Cannot import database ${database} into "${target.name}": ${reason}`,
    );
  };
  for (const address of new Set(target.nodes.map(({ proxyAddress }) => proxyAddress))) {
    const count = await withClient(address, proxies, (proxy) =>
      proxy.callText('UMCTL', 'DATABASES'),
    );
    const missing = databases.find((database) => database >= Number(count));
    if (missing !== undefined)
      fail(
        missing,
        `the proxy ${address} does not have it. Set "databases" to at least ${highest + 1} on all proxies, and "standalone_address" so that clients can select it.`,
      );
  }
  for (const database of new Set(databases.filter((one) => one !== 0))) {
    const serverDatabase = toServerDatabase(database);
    for (const { address } of listOwners(target, database)) {
      await withClient(address, target.access, async (server) => {
        // It accepts SELECT, but stays in database 0.
        if (/^kvrocks_version:/m.test(await server.callText('INFO', 'server')))
          fail(database, `${address} runs Kvrocks, which has only database 0.`);
        const selected = await server.tryCall('SELECT', `${serverDatabase}`);
        if (!selected.ok && selected.message.startsWith('ERR DB index'))
          fail(
            database,
            `${address} has too few databases. Restart all Redis servers with "databases ${toServerDatabase(highest) + 1}" or more.`,
          );
      });
    }
  }
}

/**
 * Checks that no function library would replace another version from a source, or from one of the `kept` masters.
 * @throws AdminError IMPORT
 */
export async function checkLibraries(
  servers: readonly SourceServer[],
  kept: ImportTarget | null,
): Promise<LibraryVersions> {
  const libraries = new LibraryVersions();
  const masters = kept?.nodes.map(({ address }) => ({ address, ...kept.access })) ?? [];
  for (const server of [...servers, ...masters]) {
    for (const [name, code] of await withClient(server.address, server, fetchLibraries))
      libraries.add(server.address, name, code);
  }
  return libraries;
}

/** Detects function libraries that have the same name and different code. */
export class LibraryVersions {
  readonly #first = new Map<string, { readonly origin: string; readonly code: string }>();

  get isEmpty(): boolean {
    return this.#first.size === 0;
  }

  /** Like `add`, for a library of an RDB file. */
  addCode(origin: string, library: Buffer): void {
    const code = library.toString('latin1');
    this.add(origin, /name=(\S+)/i.exec(code)?.[1] ?? code, code);
  }

  /** @throws AdminError IMPORT */
  add(origin: string, name: string, code: string): void {
    const first = this.#first.get(name) ?? { origin, code };
    this.#first.set(name, first);
    if (first.code === code) return;
    const message = `Cannot import the function library "${name}": ${first.origin} and ${origin} have different versions of it. Load the same version into both, or remove one with FUNCTION DELETE.`;
    throw new AdminError('IMPORT', message);
  }
}

function checkTarget(address: string, access: NodeAccess): Promise<void> {
  return withClient(address, access, async (client) => {
    const [major, minor] = await fetchVersion(client);
    if ((major - TARGET_VERSION_MIN[0] || minor - TARGET_VERSION_MIN[1]) < 0) {
      const message = `Cannot import into ${address}: it runs Redis ${major}.${minor}. Upgrade it to Redis ${TARGET_VERSION_MIN.join('.')} or later.`;
      throw new AdminError('IMPORT', message);
    }
    const denied = await findDenied(client, TARGET_COMMANDS);
    if (denied.length === 0) return;
    throw new AdminError(
      'IMPORT',
      `Cannot import into ${address}: it denies ${denied.join(', ')}. Allow all commands on all keys with ACL SETUSER. Nothing was written.`,
    );
  });
}

/** Returns the version of Redis that the server is, or claims to be compatible with. */
async function fetchVersion(client: ImportClient): Promise<readonly [number, number]> {
  const info = await client.callText('INFO', 'server');
  const [, major, minor] = /^redis_version:(\d+)\.(\d+)/m.exec(info) ?? [];
  if (major !== undefined) return [Number(major), Number(minor)];
  throw new AdminError('IMPORT', `${client.address} does not report a redis_version in INFO`);
}

/**
 * Returns the names of the commands that the user may not run. They are queued in a transaction that is never
 * executed, so the client must be closed afterwards. ACL DRYRUN would need administrative permissions.
 */
async function findDenied(client: ImportClient, commands: readonly string[]): Promise<string[]> {
  // A random key matches no pattern other than `*`.
  const key = randomUUID();
  await client.call('MULTI');
  const denied: string[] = [];
  for (const command of commands) {
    const [name = '', ...args] = command.replace('$', key).split(' ');
    const reply = await client.tryCall(name, ...args);
    // A server checks permissions before it replies BUSY or OOM, so those errors mean that the command is allowed.
    if (!reply.ok && UNAVAILABLE_ERROR.test(reply.message))
      denied.push(command.replace(/ [^A-Z].*/, ''));
  }
  return denied;
}
