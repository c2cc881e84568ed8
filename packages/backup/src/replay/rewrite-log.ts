import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import { argumentIs, getArgViews } from '@undermoon/commands';
import { classifyInternalKey, withoutIdempotence } from '@undermoon/migration/internal';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

/** The year 3084, which is within the range that Redis allows for a field. */
const DISTANT_TIME = `${2 ** 45}`;
/** An error inside a script's `pcall` does not count as a rejected command. */
const TRY_SCRIPT = 'redis.pcall(unpack(ARGV))';
/** Lua cannot unpack many more. */
const SCRIPT_ARGS_MAX = 7000;

type Rewrite = (command: Buffer) => readonly Buffer[] | null;

const drop: Rewrite = () => [];

/** Each returns the commands that replace one, or `null` to keep it. */
const REWRITES: readonly (readonly [name: string, rewrite: Rewrite])[] = [
  // Each WAIT leaves one, and the server would have to buffer its replies to all of them.
  ['REPLCONF', drop],
  // One rejected command would discard its entire transaction. Nothing reads the data before the replay ends.
  ['MULTI', drop],
  ['EXEC', drop],
  ['HPERSIST', extendFirst],
  ['XADD', addExactlyOnce],
  // The server may still have a record that had expired on the master.
  ['XIDMPRECORD', (command) => [ignoreFailure(splitArgs(command))]],
];

/**
 * Adapts whole commands of a replication stream to a replay that is later and faster than the original, so that timers
 * on the scratch server do not change the result.
 * @param settledBytes Moves between shards that end after this many bytes stay unfinished. See archiver/round.ts.
 */
export function rewriteLog(log: Buffer, settledBytes = Infinity): Buffer {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const parts: Buffer[] = [];
  let unchangedFrom = 0;
  for (let at = 0, end = 0; at < log.length; at = end) {
    end = scanner.scan(log, at, log.length);
    assert(end > at, 'a log segment ends within a command');
    const rewrite =
      at >= settledBytes && isEndOfMove(log, scanner) ? drop : findRewrite(log, scanner);
    const replaced = rewrite?.(log.subarray(at, end)) ?? null;
    if (replaced === null) continue;
    parts.push(log.subarray(unchangedFrom, at), ...replaced);
    unchangedFrom = end;
  }
  return parts.length === 0 ? log : Buffer.concat([...parts, log.subarray(unchangedFrom)]);
}

/** Recognizes the deletion of a move's temporary key or of its entry in a journal. */
function isEndOfMove(log: Buffer, scanner: RequestScanner): boolean {
  if (scanner.argc !== 2 && scanner.argc !== 3) return false;
  const [name, kind] = scanner.argc === 2 ? ['UNLINK', 'moving'] : ['HDEL', 'journal'];
  if (!argumentIs(name, log, scanner, 0)) return false;
  const key = log.toString('latin1', scanner.argStart[1], scanner.argEnd[1]);
  return classifyInternalKey(0, key) === kind;
}

function findRewrite(log: Buffer, scanner: RequestScanner): Rewrite | undefined {
  if (scanner.argc === 0) return undefined;
  for (const entry of REWRITES) if (argumentIs(entry[0], log, scanner, 0)) return entry[1];
  return undefined;
}

/**
 * Redis 8 ignores HPERSIST once a field's TTL has passed by its own clock, so the TTL is extended first.
 * `HGETEX … PERSIST` is replicated as HPERSIST too.
 */
function extendFirst(command: Buffer): readonly Buffer[] {
  const [, key = '', ...fields] = splitArgs(command);
  return [encodeCommand(['HPEXPIREAT', key, DISTANT_TIME, ...fields]), command];
}

/**
 * With IDMP or IDMPAUTO, each server decides by its own clock whether an entry is a duplicate. The master's decision
 * shows in the ID, which is still `*` for a duplicate. Any other entry is added again without the option, which fails
 * unless the server has taken it for a duplicate.
 */
function addExactlyOnce(command: Buffer): readonly Buffer[] | null {
  const plain = withoutIdempotence(command);
  if (plain === null) return null;
  if (plain === 'duplicate') return [];
  const args = splitArgs(plain);
  return args.length > SCRIPT_ARGS_MAX ? [plain] : [command, ignoreFailure(args)];
}

function ignoreFailure(args: readonly Buffer[]): Buffer {
  return encodeCommand(['EVAL', TRY_SCRIPT, '0', ...args]);
}

function splitArgs(command: Buffer): Buffer[] {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  scanner.scan(command, 0, command.length);
  return getArgViews(scanner, command);
}
