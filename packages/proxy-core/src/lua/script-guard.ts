// The guard (`wrapper/create-guard.ts`) stops a script in database 0 when it uses a key outside its server's slots.
// This file has what the proxy must know about the guard.
import type { Buffer } from 'node:buffer';
import { SLOT_COUNT } from '@undermoon/slots';

/** The guard's slots on a server that owns every slot. */
export const ALL_SLOTS: string = `0-${SLOT_COUNT - 1}`;

/** The Redis Cluster error for a script that accesses keys of another node. */
export const NON_LOCAL_KEY = 'Script attempted to access a non local key in a cluster node';
const DATABASE_HINT =
  'a single-slot database on the standalone port, by default redis://host:port/1';
export const NON_LOCAL_HINT: string = `use the same {tag} in all its keys, or ${DATABASE_HINT}`;

/** The error for a command that would silently leave out the keys of other servers. */
export const ONE_SHARD_ONLY: string = `Script attempted to use keys of all shards, but can see only one; send the command outside the script, start its pattern with a {tag}, or use ${DATABASE_HINT}`;

/** Follows the guard's slots if the client expects KEYS and FLUSHALL to cover only database 0 of that server. */
export const WHOLE_NODE = ' node';

/** Follows the guard's slots if the server has copies of the script's declared keys on other servers. */
export const HAS_COPIES = ' copies';

/** Takes the place of `HAS_COPIES` if the script's writes to them go back. */
export const RETURNS_COPIES: string = `${HAS_COPIES} returned`;

/** The commands that act on all keys. Each has a space on both sides, so that Lua can search for a whole name. */
export const KEYSPACE_COMMANDS = ' flushall flushdb dbsize randomkey keys scan ';

/**
 * Returns the slot of the first key if the reply says that a guarded script without declared keys aborted because that
 * key is on another server, or `null` for any other reply.
 */
export function parseNonLocalSlot(reply: Buffer): number | null {
  if (reply[0] !== 0x2d) return null;
  const found = /non local key in a cluster node \(slot (\d+)\)/.exec(reply.toString('latin1'));
  return found === null ? null : Number(found[1]);
}
