// The guard (`wrapper/create-guard.ts`) stops a script in database 0 when it uses a key outside its server's slots.
// This file has what the proxy must know about the guard, and finds the scripts that need none.
import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  COMMAND_KEY_FINDER,
  FIRST_KEY,
  KEY_FINDER,
  KEY_STEP,
  LAST_KEY,
  lookupCommand,
  singleKeyIndex,
} from '@undermoon/commands';
import { SLOT_COUNT } from '@undermoon/slots';
import { findCodeStart, stripCommentsAndStrings } from './script-text.ts';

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

/** Longer scripts get every check without being analyzed. */
export const ANALYZED_BYTES_MAX: number = 1024 * 1024;

/** Checks whether a command has no other keys than its first `count` arguments. With `isAll`, it has no further ones. */
function hasKeysWithin(id: number, count: number, isAll: boolean): boolean {
  if (singleKeyIndex(id) === 1) return true;
  const finder = COMMAND_KEY_FINDER[id];
  const isListed = finder === KEY_FINDER.FIXED || finder === KEY_FINDER.RANGE;
  // COPY can name another database.
  if (!isListed || FIRST_KEY[id] !== 1 || KEY_STEP[id] !== 1 || id === COMMAND_ID.COPY)
    return false;
  return LAST_KEY[id] === -1 ? isAll : LAST_KEY[id] === 2 && count >= 2;
}

/**
 * Returns the slot of the first key if the reply says that a guarded script without declared keys aborted because that
 * key is on another server, or `null` for any other reply.
 */
export function parseNonLocalSlot(reply: Buffer): number | null {
  if (reply[0] !== 0x2d) return null;
  const found = /non local key in a cluster node \(slot (\d+)\)/.exec(reply.toString('latin1'));
  return found === null ? null : Number(found[1]);
}

/** Matches `redis.call('name', KEYS[i]`, or the same with a variable as the key, any further `KEYS[i]`, and the `,` or `)`. */
const CALL =
  /\bredis\s*\.\s*p?call\s*\(\s*(['"])(\w+)\1\s*,\s*(?:KEYS\s*\[\s*\w+\s*\]|(\w+))(?:\s*,\s*KEYS\s*\[\s*\w+\s*\])*\s*([,)])/g;
/** Matches a local variable that aliases a declared key, as in `local key = KEYS[1]`, if the statement ends there. */
const NAMED_KEY = /\blocal\s+(\w+)\s*=\s*KEYS\s*\[\s*\w+\s*\]\s*(?=;|$|(?!and\b|or\b)[A-Za-z_])/g;
/** Matches the uses of `redis` and `KEYS` that access no key. */
const HARMLESS =
  /\bredis\s*\.\s*(?:error_reply|status_reply|sha1hex|setresp|log|LOG_\w+)\b|\bredis\s*\.\s*call\s*\(\s*['"](?:time|TIME)['"]\s*\)|#\s*KEYS\b(?!\s*\[)/g;
/** Any other identifier through which a script could access keys, or a byte that can hide code from the word check. */
const SUSPECT = /\b(?:redis|server|KEYS|_G|load\w*|[gs]etfenv|rawset|rawget|debug)\b|[^\t-\r -~]/;

/** Parameters that Lua declares implicitly, in methods and vararg functions. They can shadow an alias. */
const IMPLICIT_PARAMETERS = ['self', 'arg'];

/**
 * Checks, conservatively and without parsing, whether a script uses only its declared keys. Most scripts pass. This
 * catches mistakes; it is not a security boundary.
 */
export function usesDeclaredKeysOnly(body: Buffer): boolean {
  if (body.length > ANALYZED_BYTES_MAX) return false;
  // The variables that are passed as keys, and those that are declared as `local name = KEYS[i]`.
  const used = new Set<string>();
  const named = new Set<string>();
  // Remove every use of `redis` and `KEYS` that is known to be safe. The script passes if nothing suspect remains.
  const rest = stripCommentsAndStrings(body.toString('latin1', findCodeStart(body)))
    .replace(CALL, (call, _quote, name: string, key: string | undefined, end: string) => {
      const id = lookupCommand(Buffer.from(name), 0, name.length);
      const keyCount = call.slice(0, -1).split(',').length - 1;
      const isKnown = id >= 0 && hasKeysWithin(id, keyCount, end === ')');
      if (isKnown && key !== undefined) used.add(key);
      return isKnown ? end : call;
    })
    .replace(NAMED_KEY, (_, name: string) => {
      named.add(name);
      return ' ';
    });
  // Any other use of an alias could reassign it.
  const others = new Set([...IMPLICIT_PARAMETERS, ...(rest.match(/\w+/g) ?? [])]);
  const isDeclared =
    [...used].every((name) => named.has(name)) && [...named].every((name) => !others.has(name));
  return isDeclared && !SUSPECT.test(rest.replace(HARMLESS, ' '));
}
