// The Lua of the commit protocol. `transaction-record.ts` of `@undermoon/migration` describes the record, which is
// `KEYS[1]` unless a script says otherwise. The other keys are in the selected database.
//
// A server does not enforce `maxmemory` once a script has written, so deleting a missing key lifts it.
import { Buffer } from 'node:buffer';
import { TRANSACTION_COUNTER } from '@undermoon/cluster-meta';
import { IMPORT_TURN_KEY } from '@undermoon/migration/internal';
import type { RequestScanner } from '@undermoon/resp';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

/** A refusal must outlast a prepare that TCP is still retransmitting. */
const REFUSAL_MS = 3_600_000;
/** A prepared part saves the keys that expire within this time. Large ones must be about to. */
const SAVED_WITHIN_MS = 30_000;
const SAVED_BYTES_MAX = 65_536;
const IMMINENT_MS = 1000;
const IMMINENT_BYTES_MAX = 16_777_216;
/** The largest number of Lua that a server accepts as a time. The largest time itself would be rounded up, and overflow. */
const TIME_MAX = '9223372036854774784';

export interface CommitScript {
  readonly text: Buffer;
  /** True if it leaves nothing on a replica. */
  readonly isRead: boolean;
}

const BY_LENGTH = new Map<number, CommitScript>();
/** Lets the hot path skip the lookup for most scripts of clients. */
const IS_LENGTH_USED = new Uint8Array(4096);

function define(isRead: boolean, source: string): Buffer {
  let padded = `local call, record = redis.call, KEYS[1]${source}`;
  while (BY_LENGTH.has(padded.length)) padded += ' ';
  const text = Buffer.from(padded);
  BY_LENGTH.set(text.length, { text, isRead });
  IS_LENGTH_USED[text.length % IS_LENGTH_USED.length] = 1;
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
  if (IS_LENGTH_USED[(end - start) % IS_LENGTH_USED.length] === 0) return undefined;
  const script = BY_LENGTH.get(end - start);
  return script?.text.compare(bytes, start, end) === 0 ? script : undefined;
}

const SELECT = `call('SELECT', ${BOOKKEEPING_DATABASE})`;
const LIFT = `call('DEL', record .. ':')`;
/** Changes the record and changes it back, so that the EXEC of a connection that watches it runs nothing. */
const TOUCH = `${LIFT} call('HSET', record, 'touched', '') call('HDEL', record, 'touched')`;

const NOW = `local time = call('TIME') local now = time[1] * 1000 + math.floor(time[2] / 1000)`;
const formatTime = (time: string): string =>
  `string.format('%.0f', math.min(math.max(${time}, 0), ${TIME_MAX}))`;
/** The estimate from a few elements is far off if those are large. */
const measure = (key: string, limit: string): string => `(function()
  local size = call('MEMORY', 'USAGE', ${key}) or 0
  return size > ${limit} and call('MEMORY', 'USAGE', ${key}, 'SAMPLES', 100000) or size
end)()`;

/**
 * The scripts that store a record take these as JSON in `ARGV[1]`. `now` is the server's time, and `at` that of the
 * record.
 */
export interface RecordOptions {
  /** The server's database that has the keys. */
  readonly database: number;
  /** The step must not happen from this time on, unless the clock was past it before. */
  readonly deadline?: number | undefined;
  readonly isClockAhead?: boolean | undefined;
  /** The step must not happen if an import has had another turn than this one. */
  readonly importTurn?: string | undefined;
  /** For how long its keys have been locked. */
  readonly lockedForMs?: number | undefined;
  /** For a server with an AOF: the lineage if it has none yet, its process, and the number of a step that is repeated. */
  readonly lineage?: string | undefined;
  readonly run?: string | undefined;
  readonly count?: number | undefined;
  /** True if the policy is LFU. */
  readonly countsUses?: boolean | undefined;
  /** Which keys are saved although they do not expire soon, because the server may evict them. */
  readonly saves?: 'allkeys' | 'volatile' | undefined;
  /** True for a prolonged wait, in which large keys are saved early too. */
  readonly isLate?: boolean | undefined;
  /** The indexes in `KEYS` of the keys that existed when they were lent. */
  readonly found?: readonly number[] | undefined;
  /** True if the client may get its `OK` before the part runs, so that the server must not deny it then. */
  readonly promisesMset?: boolean | undefined;
  readonly liftsLimit?: boolean | undefined;
  /** True if the server's policy lets it evict the record. */
  readonly mayBeEvicted?: boolean | undefined;
  readonly toleratesSkew?: boolean | undefined;
  /** True if only the digests of the copies show what the commands have changed. */
  readonly hasFunctions?: boolean | undefined;
}

const DEADLINE = `local at = options.deadline and string.format('%d', math.min(now, options.deadline - 1)) or nowText
local isOverdue = options.deadline and now >= options.deadline and not options.isClockAhead`;
const TIME = `${NOW} local nowText = string.format('%d', now)`;
const OPTIONS = `local options = cjson.decode(ARGV[1]) ${TIME}\n${DEADLINE}`;

/** Sets `mustRefuse`, and raises `pause` to how long an import must let the step run. The records must be selected. */
const CHECK_REFUSAL = `
local mustRefuse = isOverdue or call('EXISTS', record) == 1
if options.importTurn then
  local turn, needed = unpack(call('HMGET', '${IMPORT_TURN_KEY}', 'turn', 'needed'))
  mustRefuse = mustRefuse or options.importTurn ~= (turn or '')
  if turn and turn ~= options.importTurn and options.lockedForMs >= tonumber(needed or 0) then
    pause = math.max(pause or 0, options.lockedForMs)
  end
end`;
const ASK_FOR_PAUSE = `
if pause then
  redis.set_repl(redis.REPL_NONE)
  ${LIFT}
  call('HSET', '${IMPORT_TURN_KEY}', 'needed', pause)
end`;

/** Sets `stamp`, and keeps a new record from being the first key that LFU evicts. The records must be selected. */
const FINISH_RECORD = `
local stamp = ''
if options.lineage then
  local counter, count = '${TRANSACTION_COUNTER}', options.count
  local lineage = call('HGET', counter, 'lineage')
  if not lineage then call('HSET', counter, 'lineage', options.lineage, 'run', options.run) end
  if count then call('HSET', counter, 'count', string.format('%d', count)) end
  stamp = string.format('%s:%d', lineage or options.lineage, count or call('HINCRBY', counter, 'count', 1))
end
if options.countsUses then
  redis.set_repl(redis.REPL_NONE)
  call('RESTORE', record, 0, call('DUMP', record), 'REPLACE', 'FREQ', 255)
  redis.set_repl(redis.REPL_ALL)
end`;

/** Fills `saved` with the record's fields for the keys that could vanish, and `unsaved` with those that are too large or gone. The records must be selected. */
const FIND_SAVED = `
local saved, unsaved = {}, {}
if #KEYS > 1 then call('SELECT', options.database) end
for i = 2, #KEYS do
  local key = KEYS[i]
  local expiry = call('PEXPIRETIME', key)
  local left = expiry >= 0 and expiry - now or math.huge
  if left < ${SAVED_WITHIN_MS} or options.saves and expiry >= (options.saves == 'allkeys' and -1 or 0) then
    local limit = (left < ${IMMINENT_MS} or options.isLate) and ${IMMINENT_BYTES_MAX} or ${SAVED_BYTES_MAX}
    local payload = ${measure('key', 'limit')} <= limit and call('DUMP', key)
    if payload then saved['saved:' .. (i - 2)] = ${formatTime('expiry')} .. ' ' .. payload
    else unsaved[#unsaved + 1] = key end
  end
end
for _, i in ipairs(options.found or {}) do
  if call('EXISTS', KEYS[i]) == 0 then unsaved[#unsaved + 1] = KEYS[i] end
end
if #KEYS > 1 then ${SELECT} end`;
const STORE_SAVED = `for field, value in pairs(saved) do call('HSET', record, field, value) end`;

/** Returns 0 on a server that is too old. Kvrocks lacks `set_repl`, and has one database. */
export const CHECK_SERVER: Buffer = define(
  true,
  `\nreturn redis.REDIS_VERSION_NUM and redis.set_repl and 1 or 0`,
);

/** Returns a payload, whose end has the version of all. */
export const DUMP_SAMPLE: Buffer = define(
  true,
  `
redis.set_repl(redis.REPL_NONE)
${SELECT}
${LIFT}
call('SET', record .. ':', '')
local payload = call('DUMP', record .. ':')
${LIFT}
return payload`,
);

/** Sets the fields `ARGV` of the record, also on a full server. The first is set only if it is missing. */
export const UPDATE_RECORD: Buffer = define(
  false,
  `
${SELECT}
${LIFT}
call('HSETNX', record, ARGV[1], ARGV[2])
call('HSET', record, unpack(ARGV, 3))
return 1`,
);

/** Returns the server's time, and the time at which the first of all `KEYS` expires, or 0. It has no record. */
export const MEASURE_EXPIRY: Buffer = define(
  true,
  `
${NOW}
local first = math.huge
if ARGV[1] then call('SELECT', ARGV[1]) end
for _, key in ipairs(KEYS) do
  local left = call('PTTL', key)
  if left >= 0 and left < first then first = left end
end
return { now, first < 2 ^ 50 and now + first or 0 }`,
);

/**
 * Returns the name of an import's last turn, or 0 while that lasts. `KEYS[1]` is `IMPORT_TURN_KEY`. One that has expired
 * gets a little more time, in case it was this server that has stalled.
 */
export const READ_IMPORT_TURN: Buffer = define(
  true,
  `
${SELECT}
local turn, ends = unpack(call('HMGET', record, 'turn', 'until'))
if not ends then return turn or '' end
${NOW}
redis.set_repl(redis.REPL_NONE)
${LIFT}
if now < tonumber(ends) then call('HSET', record, 'wanted', '') return 0 end
if call('HSETNX', record, 'expired', '') == 1 then
  call('HSET', record, 'until', string.format('%d', now + 200))
  return 0
end
call('HDEL', record, 'until')
return turn`,
);

/**
 * Stores several records, and saves their keys if they could vanish. Each has four arguments: the options, the number of
 * keys that follow it in `KEYS`, the info and the part. Returns JSON: the time, and their responses, with `true` for one that
 * is prepared at that time and has nothing to add. One that fails leaves no record.
 */
export const PREPARE: Buffer = define(
  false,
  `
${TIME}
local pause, isStored, allowsMset
local function prepare(record, KEYS, options, info, part)
${DEADLINE}
${FIND_SAVED}
${CHECK_REFUSAL}
if mustRefuse then return { status = 'refused' } end
allowsMset = allowsMset or options.promisesMset and redis.acl_check_cmd('MSET', record, '')
if options.promisesMset and not allowsMset then
  return { status = 'rejected', error = "NOPERM a shard's server does not let the proxy run MSET" }
end
if options.liftsLimit then ${LIFT} end
call('HSET', record, 'info', info, 'part', part, 'at', at)
isStored = true
${STORE_SAVED}
${FINISH_RECORD}
if at == nowText and stamp == '' and not (next(saved) or unsaved[1] or options.mayBeEvicted) then return true end
return { status = 'prepared', atMs = tonumber(at), stamp = stamp ~= '' and stamp or nil,
  hasSavedKeys = next(saved) and true, unsaved = unsaved[1] and unsaved, mayBeEvicted = options.mayBeEvicted }
end
local responses, decoded, first = {}, {}, 1
${SELECT}
for i = 1, #ARGV, 4 do
  local text, own = ARGV[i], {}
  for j = 0, tonumber(ARGV[i + 1]) do own[j + 1] = KEYS[first + j] end
  first, isStored, decoded[text] = first + #own, false, decoded[text] or cjson.decode(text)
  local isDone, response = pcall(prepare, own[1], own, decoded[text], ARGV[i + 2], ARGV[i + 3])
  if not isDone then
    redis.set_repl(redis.REPL_ALL)
    ${SELECT}
    local isClean = not isStored or redis.pcall('DEL', own[1]) == 1
    response = { status = isClean and 'rejected' or 'unknown', error = type(response) == 'table' and response.err or response }
  end
  responses[#responses + 1] = response
end
${ASK_FOR_PAUSE}
return cjson.encode({ now, responses })`,
);

/** Saves the keys of a part that has been prepared for long. */
export const SAVE_KEYS: Buffer = define(
  false,
  `
${OPTIONS}
${SELECT}
${FIND_SAVED}
if call('HEXISTS', record, 'part') == 0 then return 0 end
${LIFT}
${STORE_SAVED}
return 1`,
);

/**
 * Precedes the MULTI of parts, which must run only while they are prepared, or until `ARGV[1]` if their records are
 * missing. All of its keys are records. Returns the state of the first that must not run, and the time.
 */
export const GUARD_PARTS: Buffer = define(
  false,
  `
for _, record in ipairs(KEYS) do
  if call('HEXISTS', record, 'part') == 0 then
    ${NOW}
    if now >= tonumber(ARGV[1]) or call('EXISTS', record) == 1 then
      local state = call('HEXISTS', record, 'info') == 1 and 'committed' or 'missing'
      ${TOUCH}
      return { state, string.format('%d', now) }
    end
  end
end
return { 'prepared' }`,
);

/**
 * Brings back the saved keys that existed at the transaction's instant `ARGV[2]`, in the database `ARGV[1]`. One that
 * has expired since gets a new time, by which `EXPIRE_REVIVED` knows it.
 */
export const REVIVE_KEYS: Buffer = define(
  false,
  `
${NOW}
for i = 2, #KEYS do
  call('SELECT', ARGV[1])
  local key, isMissing = KEYS[i], call('EXISTS', KEYS[i]) == 0
  ${SELECT}
  local saved = isMissing and call('HGET', record, 'saved:' .. (i - 2))
  local expiry, payload = string.match(saved or '', '^(%d+) (.*)$')
  if expiry and (expiry == '0' or tonumber(expiry) >= tonumber(ARGV[2])) then
    ${LIFT}
    if expiry ~= '0' and tonumber(expiry) < now + 50 then
      expiry = string.format('%d', now + math.max(expiry - ARGV[2], ${IMMINENT_MS}) + 1)
      call('HSET', record, 'revived:' .. (i - 2), expiry)
    end
    call('SELECT', ARGV[1])
    call('RESTORE', key, expiry, payload, 'ABSTTL')
  end
end
return 1`,
);

/** Lets the keys of `REVIVE_KEYS` expire after all, unless the part has replaced them or their times. */
export const EXPIRE_REVIVED: Buffer = define(
  false,
  `
for i = 2, #KEYS do
  ${SELECT}
  local expiry = call('HGET', record, 'revived:' .. (i - 2))
  call('SELECT', ARGV[1])
  if expiry and call('PEXPIRETIME', KEYS[i]) == tonumber(expiry) then call('UNLINK', KEYS[i]) end
end
return 1`,
);

/** Makes `KEYS[2]` expire at `ARGV[2]`, if it has just got the time to live `ARGV[1]`. An older time is never extended. */
export const PIN_EXPIRY: Buffer = define(
  false,
  `
local left, ttl = call('PTTL', KEYS[2]), tonumber(ARGV[1])
if left >= 0 and left <= ttl and left > ttl - 50 then call('PEXPIREAT', KEYS[2], ARGV[2], 'LT') end
return 1`,
);

/** Deletes `KEYS[2]` with the event of a key that is renamed. */
export const RENAME_AWAY: Buffer = define(
  false,
  `
if call('EXISTS', KEYS[2]) == 1 then call('RENAME', KEYS[2], record .. ':') call('UNLINK', record .. ':') end
return 1`,
);

/**
 * Returns the state, the field `ARGV[2]` and the record's time. With `ARGV[1]`, a record that is not committed becomes a
 * refusal, which says `aborted` if the part was prepared.
 */
export const SETTLE: Buffer = define(
  false,
  `
${SELECT}
local info, refused, field, at = unpack(call('HMGET', record, 'info', 'refused', ARGV[2], 'at'))
local isPrepared = call('HEXISTS', record, 'part') == 1
if info and not isPrepared then return { 'committed', field or '', at or '' } end
if refused then return { refused, '' } end
if ARGV[1] ~= '1' then return { isPrepared and 'prepared' or 'refused', '', at or '' } end
local state = isPrepared and 'aborted' or 'refused'
call('DEL', record)
call('HSET', record, 'refused', state)
call('PEXPIRE', record, ${REFUSAL_MS})
return { state, '' }`,
);

/** All of its keys are records. */
export const DELETE_RECORDS: Buffer = define(
  false,
  `\n${SELECT}\nreturn call('DEL', unpack(KEYS))`,
);

/**
 * Returns the copies and, with `ARGV[2]`, their LFU counters; or, if their total size is above `ARGV[1]`, that
 * and the index of the largest. The other arguments are the keys' modes. A copy is the remaining time to live, the expiry time and a payload. A key that only
 * gains an element has no payload, unless it has the wrong type.
 */
export const LEND: Buffer = define(
  true,
  `
local limit, size, copies, frequencies = tonumber(ARGV[1]), 0, {}, {}
local largest, most = 0, 0
for i = 2, #KEYS do
  local own = ARGV[i + 1] == 'value' and ${measure('KEYS[i]', 'limit - size')} or 0
  size = size + own
  if own > most then largest, most = i - 2, own end
end
if size > limit then return { ok = string.format('%d %d', size, largest) } end
for i = 2, #KEYS do
  local key, mode, kind, ttl, at, payload = KEYS[i], ARGV[i + 1], call('TYPE', KEYS[i]).ok, 0, 0, ''
  if ARGV[2] == '1' then frequencies[i - 1] = tonumber(redis.pcall('OBJECT', 'FREQ', key)) or -1 end
  if kind ~= 'none' and mode == 'value' then
    ttl, at, payload = call('PTTL', key), call('PEXPIRETIME', key), call('DUMP', key)
    ttl = ttl < 0 and 0 or math.min(math.max(ttl, 1), 2 ^ 53)
  elseif kind ~= 'none' and (mode == 'absent' or kind ~= (mode == 'SADD' and 'set' or 'list')) then
    payload = '-'
  end
  copies[#copies + 1] = ${formatTime('ttl')}
  copies[#copies + 1] = ${formatTime('at')}
  copies[#copies + 1] = payload
end
return { copies, frequencies }`,
);

/** Returns the payload and the expiry time of `KEYS[1]` in the database `ARGV[1]`. It has no record. */
export const DUMP_WITH_EXPIRY: Buffer = define(
  true,
  `
call('SELECT', ARGV[1])
return { call('DUMP', KEYS[1]), call('PEXPIRETIME', KEYS[1]) }`,
);

/**
 * Precedes the MULTI of a home, which must not run after a refusal, or without its copies, or if one of them has expired.
 * In that case it returns the time. The arguments are those of `BORROW`.
 */
export const GUARD_HOME: Buffer = define(
  false,
  `
${OPTIONS}
local pause
${CHECK_REFUSAL}
${ASK_FOR_PAUSE}
local reply = mustRefuse and 'refused' or 'ok'
redis.set_repl(redis.REPL_NONE)
for i = 2, #ARGV, 4 do
  local ttl, expiry, payload = unpack(ARGV, i, i + 2)
  if expiry ~= '0' and tonumber(expiry) < now and not options.toleratesSkew then reply = now end
  if #payload > 1 and reply == 'ok' then
    ${LIFT}
    local tried = redis.pcall('RESTORE', record .. ':', expiry, payload, 'ABSTTL')
    if not tried.err and call('UNLINK', record .. ':') == 0 then
      tried = redis.pcall('RESTORE', record .. ':', ttl, payload)
      call('UNLINK', record .. ':')
    end
    reply = tried.err and tried or reply
  end
end
if reply ~= 'ok' then ${TOUCH} end
return reply`,
);

/** Identifies the value and expiry time of `key`. */
const DIGEST = `redis.sha1hex(call('DUMP', key) or '') .. ' ' .. ${formatTime(`call('PEXPIRETIME', key)`)}`;

/** A read can move the entries of a table that is still growing, which would change its digest. */
const FINISH_REHASH = `if options.hasFunctions and call('OBJECT', 'ENCODING', key) == 'hashtable' then
    local isHash = call('TYPE', key).ok == 'hash'
    for _ = 1, call(isHash and 'HLEN' or 'SCARD', key) do call(isHash and 'HEXISTS' or 'SISMEMBER', key, '') end
  end`;

/**
 * Creates the copies under their real names, and returns the time. After the options, each has its three values from
 * `LEND` and its LFU counter. A key of that name, which a migration may be sending here, is set aside. A copy that has
 * expired since `GUARD_HOME` stays so, like this server's own keys. It gets the time that it had left if the clocks differ,
 * a watch has passed, or the coordinator checks the time afterwards, as for a read. The list `record` has the name and
 * digest of each, for `RETURN_COPIES` and for those who read the replication stream.
 */
const borrow = (isRead: boolean): string => `
${isRead ? 'redis.set_repl(redis.REPL_NONE)' : ''}
${OPTIONS}
${LIFT}
for i = 2, #KEYS do
  local key, ttl, expiry, payload, frequency = KEYS[i], unpack(ARGV, 4 * i - 6, 4 * i - 3)
  if call('EXISTS', key) == 1 then call('RENAME', key, record .. ':' .. i) end
  if payload == '-' then call('SET', key, '')
  elseif payload ~= '' then
    call('RESTORE', key, expiry, payload, 'ABSTTL', unpack(frequency == '-1' and {} or { 'FREQ', frequency }))
    local isDue = ${isRead ? 'true' : 'tonumber(expiry) >= now or options.toleratesSkew or options.deadline'}
    if isDue and call('EXISTS', key) == 0 then call('RESTORE', key, ttl, payload) end
  end
  ${isRead ? '' : `${FINISH_REHASH} call('RPUSH', record, key, ${DIGEST})`}
end
return at`;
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
 * Turns the changes to the copies into commands for their shards, deletes the copies, and commits. The options are
 * followed by the info and the field `redo`, and then each key has its mode, its shard and its expiry time there. A copy
 * that was never made is no deleted key. Returns the stamp, and each shard with its commands.
 */
export const RETURN_COPIES: Buffer = define(
  false,
  `
${OPTIONS}
${LIFT}
local digests, backs, fields = call('LRANGE', record, 0, -1), {}, {}
call('DEL', record)
for i = 2, #KEYS do
  local key, mode, shard, expiry = KEYS[i], unpack(ARGV, 3 * i - 2, 3 * i)
  local back, before = backs[shard] or {}, digests[2 * i - 2]
  backs[shard] = back
  local function add(...)
    back[#back + 1] = '*' .. select('#', ...) .. '\\r\\n'
    for _, word in ipairs({ ... }) do back[#back + 1] = '$' .. #word .. '\\r\\n' .. word .. '\\r\\n' end
  end
  local kind, digest = call('TYPE', key).ok, ${DIGEST}
  if not before or digest == before then
  elseif kind == 'none' then add('DEL', key)
  elseif mode == 'SADD' then
    for _, member in ipairs(call('SMEMBERS', key)) do add(mode, key, member) end
  elseif mode ~= 'value' then
    local all = call('LRANGE', key, 0, -1)
    for j = 1, #all do add(mode, key, all[mode == 'RPUSH' and j or #all + 1 - j]) end
  else
    if digest:sub(42) ~= before:sub(42) then expiry = digest:sub(42) end
    local frequency = options.countsUses and tonumber(redis.pcall('OBJECT', 'FREQ', key))
    add('RESTORE', key, expiry, call('DUMP', key), 'REPLACE', 'ABSTTL', unpack(frequency and { 'FREQ', tostring(frequency) } or {}))
  end
  if before then ${DROP_COPY} end
end
${SELECT}
call('HSET', record, 'info', ARGV[2], 'at', at, unpack(ARGV[3] == '' and {} or { 'redo', ARGV[3] }))
for shard, back in pairs(backs) do
  fields[#fields + 1] = shard
  fields[#fields + 1] = table.concat(back)
  call('HSET', record, 'back:' .. shard, fields[#fields])
end
${FINISH_RECORD}
return { stamp, fields }`,
);
