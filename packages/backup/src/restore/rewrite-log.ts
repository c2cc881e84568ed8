import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

/** The year 3084, which is within the range that Redis allows for a field. */
const DISTANT_TIME = `${2 ** 45}`;
/** The length of both names, which rules out most commands without decoding them. */
const NAME_BYTES = 8;

/**
 * Adapts whole commands of a replication stream to a late replay.
 *
 * - Redis 8 ignores HPERSIST once a field's TTL has passed by its own clock, so the TTL is extended first.
 *   `HGETEX … PERSIST` is replicated as HPERSIST too.
 * - REPLCONF is dropped. Each WAIT leaves one, and the server would have to buffer its answers to all of them.
 */
export function rewriteLog(log: Buffer): Buffer {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const getArg = (i: number): Buffer => log.subarray(scanner.argStart[i], scanner.argEnd[i]);
  const parts: Buffer[] = [];
  let unchangedFrom = 0;
  for (let at = 0, end = 0; at < log.length; at = end) {
    end = scanner.scan(log, at, log.length);
    assert(end > at, 'a log segment ends within a command');
    if (scanner.argc === 0 || (scanner.argEnd[0] ?? 0) - (scanner.argStart[0] ?? 0) !== NAME_BYTES)
      continue;
    const name = getArg(0).toString().toUpperCase();
    if (name === 'REPLCONF') {
      parts.push(log.subarray(unchangedFrom, at));
      unchangedFrom = end;
    } else if (name === 'HPERSIST') {
      const fields = Array.from({ length: scanner.argc - 2 }, (_, i) => getArg(i + 2));
      parts.push(
        log.subarray(unchangedFrom, at),
        encodeCommand(['HPEXPIREAT', getArg(1), DISTANT_TIME, ...fields]),
      );
      unchangedFrom = at;
    }
  }
  return parts.length === 0 ? log : Buffer.concat([...parts, log.subarray(unchangedFrom)]);
}
