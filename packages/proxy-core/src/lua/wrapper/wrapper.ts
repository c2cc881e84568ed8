// Replaces redis.call and redis.pcall for one call of a client's script. `../wrapper.ts` fills in the upper-case names,
// and the parts that a call does not need are nil.
//
// The script sees the results as its `redis` and `server`. That is a boundary because a script that passes the word check
// has no other way to the global table, and any other script also gets `sandbox.ts`.
//
// This runs on every call, so it only creates a few closures. The parts are created when a command needs them.
export const WRAPPER_LUA: string = `
-- The commands that the script names, with the number of leading arguments that are keys: 1, 2, or 0 for all.
local keyCounts = ...
-- Only the path of keyCounts has locals for its functions: each captured local is an allocation.
local type, find = type, string.find

-- The proxy's arguments are hidden from the script.
local argv = ARGV
local last = #argv
local slots, prefix, channelPrefix, origin = argv[last - 3], argv[last - 2], argv[last - 1], argv[last]
argv[last - 3], argv[last - 2], argv[last - 1], argv[last] = nil, nil, nil, nil

-- The script can change KEYS, so the guard relies only on these copies. A key that starts with head has the same hash
-- tag as the first one. Without the guard, any key does.
local firstKey = KEYS[1]
local head = not HAS_GUARD and '' or firstKey and string.match(firstKey, '^[^{]*{[^}]+}')
-- If some declared keys are copies from other servers, a hash tag says nothing.
local declared
if HAS_GUARD and find(slots, HAS_COPIES, 1, true) then
  head, declared = nil, {}
  for _, key in ipairs(KEYS) do
    declared[key] = true
  end
end
if HAS_PREFIX then
  local keys, sub, from = KEYS, string.sub, #prefix + 1
  for i = 1, #keys do
    keys[i] = sub(keys[i], from)
  end
end

local redis, undo, guard = redis, nil, nil
if HAS_UNDO then
  redis, undo = (CREATE_UNDO)(redis, slots)
end

-- Runs a command that is not known to be allowed. run is the server's call, pcall or acl_check_cmd.
local function runChecked(run, command, ...)
  local args, count = { ... }, keyCounts[command]
  local isValid = type(command) == 'string'
  for i = 1, select('#', ...) do
    isValid = isValid and (type(args[i]) == 'string' or type(args[i]) == 'number')
  end
  if not isValid then
    return run(command, ...) -- The server rejects it.
  end

  local name = string.lower(command)
  local keys = {}
  if count then
    for i = 1, count == 0 and #args or math.min(count, #args) do
      keys[i] = i
    end
  else
    local findKeys = FIND_KEYS
    keys = findKeys and findKeys(name, args)
  end
  local addPrefix, checkAccess = ADD_PREFIX, CHECK_ACCESS
  local removePrefix = addPrefix and addPrefix(name, args, keys, prefix, channelPrefix)
  if run == redis.acl_check_cmd then
    return run(command, unpack(args))
  end

  -- Servers compare names only up to a NUL byte.
  local isUnknown = find(command, '%z') or not count and not HAS_ANY_COMMAND
  local reply = isUnknown and { err = NOT_ALLOWED } or checkAccess and checkAccess(redis, name, args)
  local isFatal = false
  if HAS_GUARD and not reply then
    guard = guard or (CREATE_GUARD)(redis, slots, firstKey, declared, undo)
    reply, isFatal = guard(command, name, args, keys)
  elseif not reply then
    reply = redis.pcall(command, unpack(args))
  end
  if type(reply) == 'table' and reply.err then
    if run == redis.call or isFatal then
      error(reply)
    end
  elseif type(reply) == 'table' and removePrefix then
    removePrefix(reply)
  end
  return reply
end

-- The prefix rule that places the first key, or false, once that is known.
local rule

-- Checks a key that does not start with head. After false, the guard decides.
local function isLocal(key)
  if rule == nil and not (head or declared) and firstKey then
    rule = false
    for each in string.gmatch(slots, '{([^}]+)}') do
      rule = rule or string.sub(firstKey, 1, #each) == each and each
    end
  end
  if rule and find(key, rule, 1, true) == 1 and not find(key, '{', 1, true) then
    return true
  end
  local hasTag = head and string.match(key, '^[^{]*({[^}]+})') == string.match(head, '{.*')
  return (hasTag or find(slots, ALL_SLOTS, 1, true) == 1) and find(key, RESERVED_KEY_PREFIX, 1, true) ~= 1
end

local function createCall(run)
  -- The key is not a parameter, because the server distinguishes a nil argument from a missing one.
  return function(command, ...)
    local count, key, second = keyCounts[command], ...
    if count and type(key) == 'string' then
      local stored = HAS_PREFIX and prefix .. key or key
      if stored == firstKey or head and find(stored, head, 1, true) == 1 or isLocal(stored) then
        if count == 1 or second == nil then
          if HAS_PREFIX then
            return run(command, stored, select(2, ...))
          end
          return run(command, ...)
        end
        second = count == 2 and type(second) == 'string' and prefix .. second
        if second and (head and find(second, head, 1, true) == 1 or isLocal(second)) then
          return run(command, stored, second, select(3, ...))
        end
      end
    end
    return runChecked(run, command, ...)
  end
end

-- Even if the script removes the replacements, it does not get the originals.
local api = setmetatable({ call = createCall(redis.call), pcall = createCall(redis.pcall) }, {
  __index = function(_, name)
    if HAS_PREFIX and name == 'acl_check_cmd' then
      return function(...)
        return runChecked(redis.acl_check_cmd, ...)
      end
    end
    if name ~= 'call' and name ~= 'pcall' then
      return redis[name]
    end
  end,
})

-- Formats an error as the server does, but with the client's digest and the script's own line, and returns it: the server
-- adds nothing to an error that is returned.
local function runScript(script)
  local isOk, result = xpcall(script, function(err)
    -- Level 0 is this function, and level 1 has raised the error. A function of the server has no line.
    local function findLine(level)
      return string.match(select(2, pcall(error, '', level + 3)), ':(%d+): $')
    end
    local line = findLine(1) or findLine(2) or 1
    -- The error of a command is a table that comes from the wrapper, which is on a single line. A tail call is a level.
    if type(err) == 'table' and line == findLine(0) then
      line = findLine(3) or findLine(4) or HAS_UNDO and findLine(5) or line
    end
    local reply = type(err) == 'table' and err or { err = 'ERR ' .. tostring(err) }
    local text = type(reply.err) == 'string' and string.gsub(reply.err, MIRROR_NAME_PATTERN, '') or 'ERR unknown error'
    local digest, functionName = string.match(origin, ':(%x+):?(.*)')
    local source = functionName == '' and digest .. ', on @user_script:' or functionName .. ', on @user_function:'
    return {
      err = text .. ' script: ' .. source .. line .. '.',
      ignore_error_stats_update = reply.ignore_error_stats_update,
    }
  end)
  if HAS_UNDO then
    result = undo.finish(result, prefix, origin)
  end
  if not isOk and type(result) ~= 'table' then
    error(result, 0) -- Lua has run out of memory or stack.
  end
  return result
end

if HAS_SANDBOX then
  return runScript, (CREATE_SANDBOX)(api)
end
return runScript, api, api
`;
