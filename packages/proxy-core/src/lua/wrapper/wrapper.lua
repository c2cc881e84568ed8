-- Replaces redis.call and redis.pcall for one call of a client's script. `../wrapper.ts` fills in the upper-case names,
-- and the parts that a call does not need are nil.
--
-- The script sees the results as its `redis` and `server`. That is a boundary because a script that passes the word check
-- has no other way to the global table, and any other script also gets `sandbox.lua`.
--
-- This runs on every call, so it only creates a few closures. The parts are created when a command needs them.

-- The commands that the script names, with the number of leading arguments that are keys: 1, 2, or 0 for all.
local keyCounts = ...
local base, args = redis, ARGV
local try, type, select, find, match = base.pcall, type, select, string.find, string.match

-- The proxy's arguments are hidden from the script.
local last = #args
local slots, prefix, channelPrefix, origin = args[last - 3], args[last - 2], args[last - 1], args[last]
args[last - 3], args[last - 2], args[last - 1], args[last] = nil, nil, nil, nil

-- The script can change KEYS, so the guard relies only on these copies. `head` ends with the hash tag.
local firstKey = KEYS[1]
local head, tag = match(HAS_GUARD and firstKey or '', '^([^{]*{([^}]+)})')
if HAS_PREFIX then
  local keys, sub, from = KEYS, string.sub, #prefix + 1
  for i = 1, #keys do
    keys[i] = sub(keys[i], from)
  end
end

-- Returns the stored name of a key, or false if it needs the guard's full check.
local function toStoredKey(key)
  if type(key) ~= 'string' then
    return false
  end
  if HAS_PREFIX then
    key = prefix .. key
  end
  if not HAS_GUARD or key == firstKey or head and find(key, head, 1, true) == 1 then
    return key
  end
  local isLocal = tag and match(key, '^[^{]*{([^}]+)}') == tag or slots == ALL_SLOTS
  return isLocal and find(key, RESERVED_KEY_PREFIX, 1, true) ~= 1 and key
end

local guard

-- Checks a command and runs it with `run`. Returns its reply, and true if even redis.pcall has to raise that.
local function runChecked(run, ...)
  local command, rest = ..., { select(2, ...) }
  local isValid = type(command) == 'string'
  for i = 1, select('#', ...) - 1 do
    isValid = isValid and (type(rest[i]) == 'string' or type(rest[i]) == 'number')
  end
  if not isValid then
    return run(...) -- The server rejects it.
  end
  -- Servers compare names only up to a NUL byte.
  if find(command, '%z') then
    return { err = NOT_ALLOWED }
  end

  local name = string.lower(command)
  local findKeys, addPrefix, checkAccess = FIND_KEYS, ADD_PREFIX, CHECK_ACCESS
  local keys = findKeys and findKeys(name, rest)
  local removePrefix = addPrefix and addPrefix(name, rest, keys, prefix, channelPrefix)
  if run ~= try then
    return run(command, unpack(rest))
  end
  local reply, isFatal = checkAccess and checkAccess(base, name, rest), false
  if HAS_GUARD and not reply then
    guard = guard or (CREATE_GUARD)(base, slots, tag or firstKey)
    reply, isFatal = guard(command, name, rest, keys)
  elseif not reply then
    reply = try(command, unpack(rest))
  end
  if removePrefix and type(reply) == 'table' and not reply.err then
    removePrefix(reply)
  end
  return reply, isFatal
end

local raised

local function createCall(raises)
  return function(...)
    local command, first, second = ...
    local count, reply, isFatal = keyCounts[command], nil, false
    first = count and toStoredKey(first)
    if first and (count == 1 or second == nil) then
      reply = try(command, first, select(3, ...))
    else
      second = first and count == 2 and toStoredKey(second)
      if second then
        reply = try(command, first, second, select(4, ...))
      else
        reply, isFatal = runChecked(try, ...)
      end
    end
    if type(reply) == 'table' and reply.err then
      reply.err = string.gsub(reply.err, MIRROR_NAME_PATTERN, '')
      if raises or isFatal then
        raised = reply
        error(reply)
      end
    end
    return reply
  end
end

-- Even if the script removes the replacements, it does not get the originals.
local api = setmetatable({ call = createCall(true), pcall = createCall(false) }, {
  __index = function(_, name)
    if HAS_PREFIX and name == 'acl_check_cmd' then
      return function(...)
        return runChecked(base.acl_check_cmd, ...) == true
      end
    end
    if name ~= 'call' and name ~= 'pcall' then
      return base[name]
    end
  end,
})

-- Formats an error as the server does, but with the client's digest, and with the line of the script's own call.
local function describeError(err)
  local function findLine(level)
    return match(select(2, pcall(error, '', level + 3)), ':(%d+): $')
  end
  -- Level 1 has raised the error. For a failed command, that is `error`, and level 2 is the replacement of redis.call.
  local line = raised and err == raised and findLine(3) or findLine(1) or findLine(2) or 1
  local reply = type(err) == 'table' and err or { err = 'ERR ' .. tostring(err) }
  local digest, functionName = match(origin, ':(%x+):?(.*)')
  local source = functionName == '' and digest .. ', on @user_script:' or functionName .. ', on @user_function:'
  local text = type(reply.err) == 'string' and reply.err or 'ERR unknown error'
  return {
    err = text .. ' script: ' .. source .. line .. '.',
    ignore_error_stats_update = reply.ignore_error_stats_update,
  }
end

-- The server adds nothing to an error that is returned.
local function runScript(script)
  local isOk, result = xpcall(script, describeError)
  if not isOk and type(result) ~= 'table' then
    error(result, 0) -- Lua has run out of memory or stack.
  end
  return result
end

if HAS_SANDBOX then
  return runScript, (CREATE_SANDBOX)(api)
end
return runScript, api, api
