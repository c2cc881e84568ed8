// Records how to undo a script's writes, at a cost that does not grow with the size of their keys. It tries in turn:
//
// 1. Nothing more for a key that did not exist, or that has been saved.
// 2. The inverse commands. What has none, such as PUBLISH or the trimming of a stream, may be deferred to the end.
// 3. Saving the key.
//
// If that fails too, the script is refused. But one that has kept to its shard so far goes on without a journal if the
// key has a hash tag or a prefix rule, which is a sign that it will, or if the command is a module's, whose keys no
// analysis can know.
//
// The journal spells its reads as in `tYPE`, by which MONITOR knows to leave them out.
export const CREATE_JOURNAL_LUA: string = `
local base, slots, undo = ...
local find = string.find
local journal, entries, deferred, savedBytes, isLost, hasWritten = {}, {}, {}, 0, false, false
-- By key: 'tracked' once its time to live is in the journal, and 'whole' once its value is too.
local states = {}
-- By key, which commands cannot pass its deferred ones: 1 for writes, 2 also for reads, 3 also for those of invert-stream.
local waiting = {}
-- By stream, the number of entries that have been added.
local addedCounts = {}

local function allow(...)
  if IS_RESTRICTED and not base.acl_check_cmd(...) then
    error({ isDenied = true, key = (select(2, ...)) })
  end
end

local function ask(...)
  if IS_RESTRICTED then
    allow(...)
  end
  return base.call(...)
end

-- Entries run in reverse order.
local function log(command, key, ...)
  if states[key] ~= 'whole' then
    if IS_RESTRICTED then
      allow(command, key, ...)
    end
    entries[#entries + 1] = { command, key, ... }
  end
end

-- Returns true if the changes of a key need entries.
local function track(key)
  if not states[key] then
    local expiry = ask('pEXPIRETIME', key)
    if expiry >= 0 then
      log('PEXPIREAT', key, string.format('%.0f', math.min(expiry, 9223372036854774784)))
    else
      log(expiry == -1 and 'PERSIST' or 'DEL', key)
    end
    states[key] = expiry == -2 and 'whole' or 'tracked'
  end
  return states[key] == 'tracked'
end

local function defer(command, key, level)
  allow(unpack(command))
  command.key, deferred[#deferred + 1] = key, command
  if key then
    waiting[key] = math.max(waiting[key] or 0, level)
    journal.isWaiting = journal.isWaiting or level > 1
  end
end

-- Runs the deferred commands of one key, or all. Returns the first error.
function journal.flush(key)
  local all, failure = deferred, nil
  deferred = {}
  for _, command in ipairs(all) do
    if key and command.key ~= key then
      deferred[#deferred + 1] = command
    else
      -- A trim must leave the entries that were added after it.
      if command.addedCount and command.addedCount < (addedCounts[command.key] or 0) then
        command[#command] = string.format('%d', command[#command] + addedCounts[command.key] - command.addedCount)
      end
      local reply = base.pcall(unpack(command))
      hasWritten = true
      failure = failure or type(reply) == 'table' and reply
      waiting[command.key or ''] = nil
    end
  end
  return failure
end

-- isTrusted: a large key is not worth saving while the script keeps to its shard.
local function save(key, name, isTrusted)
  if not track(key) then
    return
  end
  local kind = ask('tYPE', key).ok
  local size = kind == 'none' and 0 or kind == 'string' and ask('sTRLEN', key) or ask('mEMORY', 'USAGE', key)
  if size > SMALL_BYTES_MAX then
    isTrusted = isTrusted or find(key, '^[^{]*{[^}]+}') or find(name, '.', 1, true)
    for prefix in string.gmatch(slots, '{([^}]+)}') do
      isTrusted = isTrusted or string.sub(key, 1, #prefix) == prefix
    end
    local isNeeded = SAVES_ALL or not isTrusted
    -- A value that is dropped is saved only once.
    local isOnce = find(' del unlink set rename getdel ', ' ' .. name .. ' ', 1, true) or find(name, 'store$')
    savedBytes = savedBytes + size
    if not (isNeeded or isOnce) or savedBytes > SAVED_BYTES_MAX then
      error({ isNeeded = isNeeded, key = key })
    end
  end
  if kind == 'none' then
    log('DEL', key)
  elseif kind == 'string' then
    log('SET', key, ask('gET', key))
  elseif IS_RESTRICTED and not base.acl_check_cmd('RESTORE', key, 0, '', 'REPLACE') then
    local saveElements = SAVE_ELEMENTS
    allow('DEL', key)
    saveElements(key, kind, ask, log)
  else
    log('RESTORE', key, 0, ask('dUMP', key), 'REPLACE')
  end
  states[key] = 'whole'
end

-- Saves a key, and runs its deferred commands, which the next one must not pass.
local function settle(key, name, isTrusted)
  local isSaved, failure = pcall(save, key, name, isTrusted)
  if not isSaved then
    failure = type(failure) == 'table' and failure or {}
    failure.isWaiting = true
    error(failure)
  end
  journal.flush(key)
end

-- Returns nil if the command has no inverse, true, 'deferred', or a function that takes its reply if it succeeds. That
-- is too late to save the key, so it must not need a command that has not passed allow.
local function invert(name, word, args)
  local key = args[1]
  local invertGroup = find(MEMBER_WRITES, word, 1, true) and INVERT_MEMBERS
    or find(LIST_WRITES, word, 1, true) and INVERT_LIST
    or find(STREAM_WRITES, word, 1, true) and INVERT_STREAM
    or find(EXPIRY_WRITES, word, 1, true) and INVERT_EXPIRY
    or find(STRING_WRITES, word, 1, true) and INVERT_STRING
  -- XDEL would leave an empty stream in the place of a collection that the script has emptied.
  if name == 'xadd' and states[key] == 'tracked' and not addedCounts[key] and ask('tYPE', key).ok == 'none' then
    return nil
  elseif invertGroup then
    local isTracked = track(key)
    if name == 'lmove' or name == 'smove' or name == 'rpoplpush' then
      isTracked = track(args[2]) or isTracked
    end
    return not isTracked or invertGroup(name, args, ask, log, defer, entries, addedCounts, allow)
  elseif find(' incr incrby decr decrby incrbyfloat ', word, 1, true) then
    local value = track(key) and ask('gET', key)
    if value then
      log('SET', key, value)
    else
      log('DEL', key)
    end
    states[key] = 'whole'
    return true
  elseif find(' set setex psetex setnx getset getdel ', word, 1, true) then
    save(key, name)
    return true
  elseif name == 'del' or name == 'unlink' then
    for _, each in ipairs(args) do
      save(each, name)
    end
    return true
  elseif (name == 'rename' or name == 'renamenx') and key ~= args[2] then
    save(args[2], name)
    allow('RENAME', args[2], key)
    return function(reply)
      if reply ~= 0 then
        entries[#entries + 1], states[key], states[args[2]] = { 'RENAME', args[2], key }, nil, nil
        addedCounts[args[2]] = nil
      end
    end
  elseif (name == 'publish' or name == 'spublish') and #args == 2 and (IGNORES_REPLIES or SAVES_ALL) then
    defer({ name, unpack(args) })
    return 'deferred'
  end
end

local function prepare(name, isRead, args)
  local word = ' ' .. name .. ' '
  if #deferred > 0 then
    local level = isRead and 2 or find(STREAM_WRITES, word, 1, true) and 3 or 1
    for _, key in ipairs(args) do
      if (waiting[key] or 0) >= level then
        settle(key, name)
      end
    end
  end
  if isRead then
    return true
  end
  local isOk, after
  -- A replica must not get the inverse of a write that it has not got.
  if not undo.isUnreplicated or find(name, 'publish$') then
    isOk, after = pcall(invert, name, word, args)
  end
  if isOk and after then
    return after
  end
  local isDenied = type(after) == 'table' and after.isDenied
  local keys = base.pcall('cOMMAND', 'GETKEYSANDFLAGS', name, unpack(args))
  if find(name, 'publish$') or find(name, 'flush') or not find(keys.err or 'no key', 'no key') then
    error({})
  end
  for _, found in ipairs(keys) do
    if found[2][1].ok ~= 'RO' or name == 'xreadgroup' then
      local saveKey = waiting[found[1]] and settle or save
      saveKey(found[1], name, isDenied)
    end
  end
  return true
end

-- Returns the reply, or nil and the key for which the script must be refused.
function journal.run(name, isRead, command, ...)
  local args = { ... }
  if isLost or #args ~= select('#', ...) then
    return base.pcall(command, ...)
  end
  if undo.protocol == 3 then
    base.setresp(2)
  end
  local isOk, after = pcall(prepare, name, isRead, args)
  if undo.protocol == 3 then
    base.setresp(3)
  end
  if after == 'deferred' then
    return 0
  elseif not isOk and type(after) == 'table' then
    if after.isNeeded or SAVES_ALL and after.isDenied then
      return nil, after.key
    elseif after.isWaiting then
      isLost = true
      journal.flush()
    end
  end
  local reply = base.pcall(command, unpack(args))
  if type(reply) == 'table' and reply.err then
    return reply
  end
  hasWritten = hasWritten or not isRead
  if not (isOk and (after == true or pcall(after, reply))) then
    isLost = true
    journal.flush()
  end
  return reply
end

-- Returns false if some writes remain.
function journal.undo()
  base.setresp(2)
  local isUndone = not isLost
  -- Whatever has made all writes fail, such as a lack of memory, would fail their inverses too.
  for i = hasWritten and not isLost and #entries or 0, 1, -1 do
    local entry = entries[i]
    isUndone = (type(entry) == 'function' and pcall(entry) or type(entry) == 'table' and pcall(base.call, unpack(entry))) and isUndone
  end
  base.setresp(undo.protocol)
  return isUndone
end

return journal
`;
