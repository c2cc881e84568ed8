// The commands that a replica can answer for its master: they read one key, which is their first argument, their reply
// depends on neither the time nor the server, and `to-resp2.ts` can convert it.
import { COMMAND_NAMES } from '@undermoon/commands';

export const NOT_LOCAL = 0;
const READS_KEY = 1;
/** Its reply also depends on the TTLs of a hash's fields. */
export const READS_FIELDS = 2;

const HASH_READS = /^(?:h(?:exists|get|getall|keys|len|mget|strlen|vals)|type)$/;
const OTHER_READS =
  /^(?:bitcount|bitpos|get|getbit|getrange|lindex|llen|lrange|scard|sm?ismember|smembers|strlen|xlen|zcard|z(?:lex)?count|zm?score|z(?:rev)?range(?:bylex|byscore)?)$/;

/** By command id plus 1. Unknown commands have the id -1. */
export const LOCAL_KINDS: Uint8Array = Uint8Array.from(['', ...COMMAND_NAMES], (name) =>
  HASH_READS.test(name) ? READS_FIELDS : OTHER_READS.test(name) ? READS_KEY : NOT_LOCAL,
);
