// The Lua of the commit protocol. `transaction-record.ts` of `@undermoon/migration` describes the record, which is
// always `KEYS[1]`. The other keys are in the selected database.
//
// A server does not enforce `maxmemory` once a script has written, so deleting a missing key lifts it.
import { Buffer } from 'node:buffer';
import type { RequestScanner } from '@undermoon/resp';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

/** A refusal must outlast a prepare that TCP is still retransmitting. */
const REFUSAL_MS = 3_600_000;

export interface CommitScript {
  readonly text: Buffer;
  /** True if it leaves nothing on a replica. */
  readonly isRead: boolean;
}

const BY_LENGTH = new Map<number, CommitScript>();

function define(isRead: boolean, source: string): Buffer {
  let padded = `local call, record = redis.call, KEYS[1]${source}`;
  while (BY_LENGTH.has(padded.length)) padded += ' ';
  const text = Buffer.from(padded);
  BY_LENGTH.set(text.length, { text, isRead });
  return text;
}

export function listCommitScripts(): string[] {
  return Array.from(BY_LENGTH.values(), ({ text }) => String(text));
}

/** Returns the script that a scanned EVAL runs, if it is one of these. They access only their declared keys. */
export function findCommitScript(bytes: Buffer, frame: RequestScanner): CommitScript | undefined {
  if (frame.argc < 2) return undefined;
  const start = frame.argStart[1] ?? 0;
  const end = frame.argEnd[1] ?? 0;
  const script = BY_LENGTH.get(end - start);
  return script?.text.compare(bytes, start, end) === 0 ? script : undefined;
}

const SELECT = `call('SELECT', ${BOOKKEEPING_DATABASE})`;
const LIFT = `call('DEL', record .. ':')`;
/** Changes the record and changes it back, so that the EXEC of a connection that watches it runs nothing. */
const TOUCH = `${LIFT} call('HSET', record, 'touched', '') call('HDEL', record, 'touched')`;

/** Returns the `info` and `part` of each record under `ARGV[1]` that is no refusal. Kvrocks lacks `set_repl`, and has one database. */
export const LIST_RECORDS: Buffer = define(
  true,
  `
assert(redis.set_repl)
${SELECT}
local found = {}
for _, key in ipairs(call('KEYS', ARGV[1] .. '*')) do
  local fields = call('HMGET', key, 'info', 'part')
  if fields[1] then found[#found + 1] = fields end
end
return found`,
);

/** Stores `ARGV[1]` as the info and `ARGV[2]` as the part. Returns 0 after a refusal. `ARGV[3]` is 1 to lift `maxmemory`. */
export const PREPARE: Buffer = define(
  false,
  `
${SELECT}
if call('EXISTS', record) == 1 then return 0 end
if ARGV[3] == '1' then ${LIFT} end
local reply = redis.pcall('HSET', record, 'info', ARGV[1], 'part', ARGV[2])
return type(reply) == 'table' and reply or 1`,
);

/** Precedes the MULTI of a part, which must run only while it is prepared. Returns the state. */
export const GUARD_PART: Buffer = define(
  false,
  `
if call('HEXISTS', record, 'part') == 1 then return 'prepared' end
${TOUCH}
return call('HEXISTS', record, 'info') == 1 and 'committed' or 'missing'`,
);

/**
 * Returns the state, and then the field `ARGV[2]`. With `ARGV[1]`, a record that is not committed becomes a refusal,
 * which says `aborted` if the part was prepared.
 */
export const SETTLE: Buffer = define(
  false,
  `
${SELECT}
local info, refused, field = unpack(call('HMGET', record, 'info', 'refused', ARGV[2]))
local isPrepared = call('HEXISTS', record, 'part') == 1
if info and not isPrepared then return { 'committed', field or '' } end
if refused then return { refused, '' } end
if ARGV[1] ~= '1' then return { isPrepared and 'prepared' or 'refused', '' } end
local state = isPrepared and 'aborted' or 'refused'
call('DEL', record)
call('HSET', record, 'refused', state)
call('PEXPIRE', record, ${REFUSAL_MS})
return { state, '' }`,
);

export const DELETE_RECORD: Buffer = define(false, `\n${SELECT}\nreturn call('DEL', record)`);

/**
 * Returns the remaining time to live, the expiry time and a payload for each key, or the total size if that is above
 * `ARGV[1]`. The other arguments are the keys' modes. A key that only gains an element has no payload, unless it has
 * the wrong type.
 */
export const LEND: Buffer = define(
  true,
  `
local size, copies = 0, {}
for i = 2, #KEYS do
  if ARGV[i] == 'value' then size = size + (call('MEMORY', 'USAGE', KEYS[i]) or 0) end
end
if size > tonumber(ARGV[1]) then return size end
for i = 2, #KEYS do
  local key, kind, ttl, at, payload = KEYS[i], call('TYPE', KEYS[i]).ok, 0, 0, ''
  if kind ~= 'none' and ARGV[i] == 'value' then
    ttl, at, payload = call('PTTL', key), call('PEXPIRETIME', key), call('DUMP', key)
    ttl = ttl < 0 and 0 or math.max(ttl, 1)
  elseif kind ~= 'none' and (ARGV[i] == 'absent' or kind ~= (ARGV[i] == 'SADD' and 'set' or 'list')) then
    payload = '-'
  end
  copies[#copies + 1] = string.format('%d', ttl)
  copies[#copies + 1] = string.format('%d', math.max(at, 0))
  copies[#copies + 1] = payload
end
return copies`,
);

/** Returns the payload and the expiry time of `KEYS[1]` in the database `ARGV[1]`. It has no record. */
export const DUMP_WITH_EXPIRY: Buffer = define(
  true,
  `
call('SELECT', ARGV[1])
return { call('DUMP', KEYS[1]), call('PEXPIRETIME', KEYS[1]) }`,
);

/** Precedes the MULTI of a home, which must not run after a refusal, or without its copies. `ARGV` is from `LEND`. */
export const GUARD_HOME: Buffer = define(
  false,
  `
local reply = call('EXISTS', record) == 1 and 'refused' or 'ok'
redis.set_repl(redis.REPL_NONE)
for i = 3, #ARGV, 3 do
  if #ARGV[i] > 1 and reply == 'ok' then
    ${LIFT}
    local tried = redis.pcall('RESTORE', record .. ':', 0, ARGV[i])
    call('UNLINK', record .. ':')
    reply = tried.err and tried or reply
  end
end
if reply ~= 'ok' then ${TOUCH} end
return reply`,
);

/** Identifies the value and expiry time of `key`. */
const DIGEST = `redis.sha1hex(call('DUMP', key) or '') .. string.format(' %d', call('PEXPIRETIME', key))`;

/**
 * Creates the copies under their real names. A key of that name, which a migration may be sending here, is set aside.
 * A copy that has expired by this server's clock gets the time that it had left. The list `record` keeps the digests
 * for `RETURN_COPIES`.
 */
const borrow = (isRead: boolean): string => `
${isRead ? 'redis.set_repl(redis.REPL_NONE)' : ''}
${LIFT}
for i = 2, #KEYS do
  local key, ttl, at, payload = KEYS[i], unpack(ARGV, 3 * i - 5, 3 * i - 3)
  if call('EXISTS', key) == 1 then call('RENAME', key, record .. ':' .. i) end
  if payload == '-' then call('SET', key, '')
  elseif payload ~= '' then
    call('RESTORE', key, at, payload, 'ABSTTL')
    if call('EXISTS', key) == 0 then call('RESTORE', key, ttl, payload) end
  end
  ${isRead ? '' : `call('RPUSH', record, ${DIGEST})`}
end`;
export const BORROW: Buffer = define(false, borrow(false));
export const BORROW_TO_READ: Buffer = define(true, borrow(true));

const DROP_COPY = `call('UNLINK', key)
  if call('EXISTS', record .. ':' .. i) == 1 then call('RENAME', record .. ':' .. i, key) end`;

export const DROP_COPIES: Buffer = define(
  true,
  `
redis.set_repl(redis.REPL_NONE)
for i = 2, #KEYS do
  local key = KEYS[i]
  ${DROP_COPY}
end`,
);

/**
 * Turns the changes to the copies into commands for their shards, deletes the copies, and commits. `ARGV[1]` is the
 * info, and each key has its mode, its shard and its expiry time there. Returns each shard and its commands.
 */
export const RETURN_COPIES: Buffer = define(
  false,
  `
${LIFT}
local digests, backs, fields = call('LRANGE', record, 0, -1), {}, {}
call('DEL', record)
for i = 2, #KEYS do
  local key, mode, shard, at = KEYS[i], unpack(ARGV, 3 * i - 4, 3 * i - 2)
  local back = backs[shard] or {}
  backs[shard] = back
  local function add(...)
    back[#back + 1] = '*' .. select('#', ...) .. '\\r\\n'
    for _, word in ipairs({ ... }) do back[#back + 1] = '$' .. #word .. '\\r\\n' .. word .. '\\r\\n' end
  end
  local kind, digest = call('TYPE', key).ok, ${DIGEST}
  if digest == digests[i - 1] then
  elseif kind == 'none' then add('UNLINK', key)
  elseif mode == 'SADD' then
    for _, member in ipairs(call('SMEMBERS', key)) do add(mode, key, member) end
  elseif mode ~= 'value' then
    local all = call('LRANGE', key, 0, -1)
    for j = 1, #all do add(mode, key, all[mode == 'RPUSH' and j or #all + 1 - j]) end
  else
    if digest:sub(41) ~= digests[i - 1]:sub(41) then at = string.format('%d', math.max(call('PEXPIRETIME', key), 0)) end
    add('RESTORE', key, at, call('DUMP', key), 'REPLACE', 'ABSTTL')
  end
  ${DROP_COPY}
end
${SELECT}
call('HSET', record, 'info', ARGV[1])
for shard, back in pairs(backs) do
  fields[#fields + 1] = shard
  fields[#fields + 1] = table.concat(back)
  call('HSET', record, 'back:' .. shard, fields[#fields])
end
return fields`,
);
