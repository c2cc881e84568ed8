// The part of the guard for commands that do more than use the keys at fixed positions.
export const COMMAND_CHECKS_LUA: string = `
local isOneOf, isReserved, isWholeNode = ...
local find, try = string.find, redis.pcall

-- Servers compare options only up to a NUL byte, so they are matched by prefix.
local function checkNames(name, args, keys)
  if isOneOf(UNAVAILABLE_COMMANDS, name) then
    return NOT_ALLOWED
  end
  if name == 'publish' or name == 'spublish' then
    return find(args[1] or '', RESERVED_CHANNEL_PREFIX, 1, true) == 1 and RESERVED_NAME
  end
  -- Unless the positions of the keys are certain, any argument counts as a key.
  for i, arg in ipairs(keys and not keys.isAmbiguous and {} or args) do
    -- An element could complete a pattern of SORT to a reserved name.
    local head = i > 1 and isOneOf(' sort sort_ro ', name) and string.match(arg, '^([^*]*)%*')
    if isReserved(arg) or head and find(RESERVED_KEY_PREFIX, head, 1, true) == 1 then
      return RESERVED_NAME
    end
  end
  local isOtherDatabase = name == 'select' and tostring(args[1]) ~= '0'
  for i = 3, name == 'copy' and #args or 0 do
    isOtherDatabase = isOtherDatabase or find(args[i], '^[dD][bB]') and tostring(args[i + 1]) ~= '0'
  end
  return isOtherDatabase and OTHER_DATABASE
end

-- Lists the patterns with which a command finds keys by itself.
local function listPatterns(name, args)
  local patterns = {}
  if name == 'sort' or name == 'sort_ro' then
    for i = 3, #args do
      local option = string.lower(args[i - 1])
      if (option == 'by' or option == 'get') and find(args[i], '*', 1, true) then
        patterns[#patterns + 1] = args[i]
      end
    end
  elseif not isWholeNode and isOneOf(KEYSPACE_COMMANDS, name) then
    patterns[1] = name == 'keys' and args[1] or '*'
    for i = 3, name == 'scan' and #args or 0, 2 do
      if string.lower(args[i - 1]) == 'match' then
        patterns[1] = args[i]
      end
    end
  end
  return patterns
end

-- Runs a command on all keys, and leaves the reserved ones out of its reply.
local function runOnKeyspace(command, name, args)
  if name == 'flushall' then
    -- The server's own command would also erase the other databases and the migration record.
    return isWholeNode and try(FLUSH_ALL, unpack(args)) or { err = OTHER_DATABASE }
  end
  local reply = try(command, unpack(args))
  if name == 'randomkey' then
    for _ = 1, 100 do
      if type(reply) ~= 'string' or not isReserved(reply) then
        return reply
      end
      reply = try(command)
    end
    return false
  end
  local found = name == 'keys' and reply or name == 'scan' and reply[2] or {}
  for i = #found, 1, -1 do
    if isReserved(found[i]) then
      table.remove(found, i)
    end
  end
  return reply
end

return checkNames, listPatterns, runOnKeyspace
`;
