// Decides what a client may use only because the upstream is one server, so that nothing has to be routed.
// Authorization has applied the user's rules before. A tenant gains nothing, because none of this can be limited to a
// prefix.
import { COMMAND_ID } from '@undermoon/commands';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { getFirstDatabase } from '../protocol/served-databases.ts';
import type { LocalClient } from './context.ts';

/** The empty prefix, which every key has. */
const ALL_KEYS = new Uint8Array(0);

/**
 * The commands that the command table rejects but a single server can run, each with the condition for that. The other
 * rejected commands manage the server or change the state of a shared connection.
 */
const CONDITIONS = new Map<number, (client: LocalClient) => boolean>([
  [COMMAND_ID.LATENCY_DOCTOR, isTransparent],
  [COMMAND_ID.LATENCY_GRAPH, isTransparent],
  [COMMAND_ID.LOLWUT, isTransparent],
  [COMMAND_ID.MEMORY_DOCTOR, isTransparent],
  [COMMAND_ID.MEMORY_MALLOC_STATS, isTransparent],
  [COMMAND_ID.MEMORY_STATS, isTransparent],
  // `acl` is `null` for a user without restrictions.
  [COMMAND_ID.MIGRATE, (client) => hasAllDatabases(client) && client.session.acl === null],
  [COMMAND_ID.MOVE, mayNameDatabases],
  [COMMAND_ID.RESTORE_ASKING, isTransparent],
  [
    COMMAND_ID.SWAPDB,
    // It moves every key, so the user must be allowed to read them all.
    (client) => mayNameDatabases(client) && client.session.acl?.readsKeyPrefix(ALL_KEYS) !== false,
  ],
]);

/** Checks whether a command that the command table rejects goes to the server. */
export function isPassedThrough(client: LocalClient, id: number): boolean {
  return CONDITIONS.get(id)?.(client) === true;
}

/**
 * Like `isPassedThrough`, for a discovered command that has no keys or is an admin command. It may reach any database.
 */
export function isDiscoveredPassedThrough(
  client: LocalClient,
  { flags }: DiscoveredCommand,
): boolean {
  if (!hasAllDatabases(client)) return false;
  // Any other command may be a built-in one that was renamed, such as FLUSHALL or CONFIG.
  const isModule = flags.has('module');
  const isUnrestricted = client.session.acl === null;
  return flags.has('admin') ? isModule && isUnrestricted : isModule || isUnrestricted;
}

/**
 * Checks whether a command such as MOVE may pass a database number to the server. `redisDatabases` is `Infinity` until
 * the server has confirmed how many databases it has.
 */
export function mayNameDatabases(client: LocalClient): boolean {
  return isTransparent(client) && client.context.options.redisDatabases !== Infinity;
}

/** Checks whether the upstream is one server, and the client is kept out of none of its databases. */
export function hasAllDatabases(client: LocalClient): boolean {
  const { options } = client.context;
  const coversAll = getFirstDatabase(options) === 0 && options.databases >= options.redisDatabases;
  // Either no setting limits the databases, or the limit includes all that the server has.
  return isTransparent(client) && (options.servesAllDatabases || coversAll);
}

/** Checks whether the client sees the keys of one upstream server as they are, without a tenant's prefix. */
function isTransparent({ context, session }: LocalClient): boolean {
  return context.table.isSingleServer && session.tenant === null;
}
