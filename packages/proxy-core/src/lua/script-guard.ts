// The guard (`wrapper/create-guard.ts`) stops a script in database 0 when it uses a key outside its server's slots.
// This file has what the proxy must know about the guard.
import type { Buffer } from 'node:buffer';
import { SLOT_COUNT } from '@undermoon/slots';
import { startsWith } from '../protocol/reserved-names.ts';

/** The guard's slots on a server that owns every slot. */
export const ALL_SLOTS: string = `0-${SLOT_COUNT - 1}`;

/** The Redis Cluster error for a script that accesses keys of another node. */
export const NON_LOCAL_KEY = 'Script attempted to access a non local key in a cluster node';
export const DATABASE_HINT =
  'a single-slot database on the standalone port, by default redis://host:port/1';
export const NON_LOCAL_HINT: string = `use the same {tag} in all its keys, or ${DATABASE_HINT}`;

/** One of these follows `NON_LOCAL_KEY` if the script had the undo. See `wrapper/describe-stop.ts`. */
export const HAD_NO_EFFECT = ', and had no effect';
export const KEPT_WRITES = ', and has kept its earlier writes';
export const CANNOT_UNDO =
  'Script was stopped without effect: it may need keys of other shards, and its write to a large or protected key could not be undone then';

/** Follows the guard's slots, before the name of the cluster. */
export const CLUSTER_MARK = ' @';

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

/** What the guard says about a script that needs keys of other shards. */
export interface Miss {
  readonly digest: string;
  /** As Latin-1, and without a tenant's prefix. A script without declared keys also has the first that it has used. */
  readonly keys: readonly string[];
  readonly isUndone: boolean;
}

const MISS_START = `-ERR ${NON_LOCAL_KEY}, `;
const MISS_END = /^\. Keys: ((?:"[^"]*" )+)script: ([\da-f]{40})\r\n$/;

/** Returns `null` for any other reply. */
export function parseMiss(reply: Buffer): Miss | null {
  if (!startsWith(MISS_START, reply, 0, reply.length)) return null;
  const text = reply.toString('latin1');
  const [, names, digest = ''] = MISS_END.exec(text.slice(text.indexOf('. Keys: '))) ?? [];
  if (names === undefined) return null;
  const keys = Array.from(names.matchAll(/"([^"]*)"/g), ([, name = '']) =>
    name.replaceAll(/%([\dA-F]{2})/g, (_, hex: string) =>
      String.fromCodePoint(Number.parseInt(hex, 16)),
    ),
  );
  return { digest, keys, isUndone: text.startsWith(`-ERR ${NON_LOCAL_KEY}${HAD_NO_EFFECT}`) };
}

/** Leaves only the first keys in the text of a miss. Any other error stays as it is. */
export function shortenMiss(error: string): string {
  return error.startsWith(MISS_START)
    ? error.replace(/(: (?:"[^"]*" ){3})(?:"[^"]*" )+/, '$1... ')
    : error;
}
