import { randomUUID } from 'node:crypto';

import { UNAVAILABLE_ERROR } from '@undermoon/migration';

import { AdminError } from '../errors.ts';
import type { NodeAccess } from '../node-probe.ts';
import { withClient, type ImportClient } from './import-client.ts';
import type { ImportTarget } from './import-session.ts';
import { fetchLibraries } from './key-digest.ts';
import { listDatabases, type SourceServer } from './source-server.ts';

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

/**
 * Checks the versions of the target's masters and the permissions of their user, without changing anything.
 * @throws AdminError IMPORT with every missing permission
 */
export async function checkTargets({ nodes, access }: ImportTarget): Promise<void> {
  for (const { address } of nodes) await checkTarget(address, access);
}

/**
 * Checks that no function library would replace another version from a source, or from one of the `kept` masters.
 * @throws AdminError IMPORT
 */
export async function checkLibraries(
  servers: readonly SourceServer[],
  kept: ImportTarget | null,
): Promise<void> {
  const libraries = new LibraryVersions();
  const masters = kept?.nodes.map(({ address }) => ({ address, ...kept.access })) ?? [];
  for (const server of [...servers, ...masters]) {
    for (const [name, code] of await withClient(server.address, server, fetchLibraries))
      libraries.add(server.address, name, code);
  }
}

/** Detects function libraries that have the same name and different code. */
export class LibraryVersions {
  readonly #first = new Map<string, { readonly origin: string; readonly code: string }>();

  /** @throws AdminError IMPORT */
  add(origin: string, name: string, code: string): void {
    const first = this.#first.get(name) ?? { origin, code };
    this.#first.set(name, first);
    if (first.code === code) return;
    const message = `Cannot import the function library "${name}": ${first.origin} and ${origin} have different versions of it. Load the same version into both.`;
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
