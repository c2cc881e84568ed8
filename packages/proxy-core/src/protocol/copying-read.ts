// The script that runs a read such as SINTER on temporary copies of the keys of other shards. The copies exist only
// while it runs, and are neither replicated nor written to the AOF, so the proxy treats the call as a read.
import { Buffer } from 'node:buffer';
import { COPY_PREFIX } from '@undermoon/cluster-meta';
import { COMMAND_ID } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';

export { COPY_PREFIX };

/**
 * `KEYS` has the copies, and then the other inputs. `ARGV` has the RESP version, the number of copies, a DUMP payload
 * for each (empty for a missing key), and the command.
 *
 * Only proxies and administrators may declare a reserved key, so the assertion keeps everyone else out. The first UNLINK
 * lifts `maxmemory`, which a server does not enforce once a script has written. Kvrocks lacks `set_repl`.
 */
export const COPYING_READ: Buffer =
  Buffer.from(`assert(KEYS[1]:find('${COPY_PREFIX}', 1, true) == 1)
local count, reply = tonumber(ARGV[2])
pcall(redis.set_repl, redis.REPL_NONE)
if ARGV[1] == '3' then redis.setresp(3) end
redis.call('UNLINK', KEYS[1])
for i = 1, count do
  if ARGV[2 + i] ~= '' then reply = redis.pcall('RESTORE', KEYS[i], 0, ARGV[2 + i]) end
  if reply and reply.err then break end
end
if not (reply and reply.err) then reply = redis.pcall(unpack(ARGV, 3 + count)) end
redis.call('UNLINK', unpack(KEYS, 1, count))
return reply`);

/** Checks whether a scanned command calls that script. */
export function isCopyingRead(id: number, bytes: Buffer, frame: RequestScanner): boolean {
  if (id !== COMMAND_ID.EVAL || frame.argc < 2) return false;
  const start = frame.argStart[1] ?? 0;
  const end = frame.argEnd[1] ?? 0;
  return end - start === COPYING_READ.length && COPYING_READ.compare(bytes, start, end) === 0;
}
