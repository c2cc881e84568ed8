-- The guard of database 0. It rejects access to keys outside `slots`, to reserved names and to other databases.
--
-- If a script has no declared keys and its first key is on another server, it aborts without side effects, so that it
-- can be retried there. That error repeats the nonce that may end `slots`, after ' #'.
--
-- `declaredTag` is the hash tag of the first declared key, or that key if it has none.
local base, slots, declaredTag = ...
local find, try = string.find, base.pcall
local hasAllSlots, isWholeNode = find(slots, ALL_SLOTS, 1, true) == 1, find(slots, WHOLE_NODE, 1, true)
local hasRun, abortReply = false, nil
-- By hash tag, the slot if it is on another server, or else false.
local remoteSlots = { [declaredTag or false] = false }

local function isOneOf(names, name)
  return find(names, ' ' .. name .. ' ', 1, true)
end

local function isReserved(key)
  return find(key, RESERVED_KEY_PREFIX, 1, true) == 1
end

local function findRemoteSlot(key)
  local tag = type(key) == 'number' and string.format('%.17g', key) or string.match(key, '^[^{]*{([^}]+)}') or key
  if hasAllSlots or remoteSlots[tag] ~= nil then
    return remoteSlots[tag]
  end
  -- CRC16 (XMODEM), as in the Redis Cluster specification, a byte at a time.
  local crc, xor, left, right = 0, bit.bxor, bit.lshift, bit.rshift
  for i = 1, #tag do
    local byte = xor(right(crc, 8), string.byte(tag, i))
    byte = xor(byte, right(byte, 4))
    crc = xor(left(crc, 8), left(byte, 12), left(byte, 5), byte) % 65536
  end
  local slot = crc % SLOT_COUNT
  remoteSlots[tag] = slot
  for first, last in string.gmatch(slots, '(%d+)-(%d+)') do
    if slot >= tonumber(first) and slot <= tonumber(last) then
      remoteSlots[tag] = false
    end
  end
  return remoteSlots[tag]
end

-- Returns the error for a key of another server, and true if the script has to abort.
local function rejectSlot(slot)
  if hasRun or declaredTag then
    return NON_LOCAL_KEY .. NON_LOCAL_HINT
  end
  -- No command may run any more, even if the script catches the error.
  abortReply = NON_LOCAL_KEY .. ' (slot ' .. slot .. ')' .. (string.match(slots, ' #.*') or '')
  return abortReply, true
end

-- Servers compare options only up to a NUL byte, so they are matched by prefix.
local function checkNames(name, args, keys)
  if isOneOf(UNAVAILABLE_COMMANDS, name) then
    return NOT_ALLOWED
  end
  if name == 'publish' or name == 'spublish' then
    return find(args[1] or '', RESERVED_CHANNEL_PREFIX, 1, true) == 1 and RESERVED_NAME
  end
  local isExact = keys and not keys.isAmbiguous
  -- Otherwise any argument counts as a key.
  for i = 1, isExact and #keys or #args do
    local arg = args[isExact and keys[i] or i]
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

local function checkSlots(name, args, keys)
  -- A pattern needs a literal hash tag of this server. Even redis.pcall raises these errors, because a script would take
  -- an error table for an empty list of keys.
  for _, pattern in ipairs(keys and {} or listPatterns(name, args)) do
    if not find(pattern, '^[^{*?%[\\]*{[^}*?%[\\]+}') then
      return ONE_SHARD_ONLY, true
    end
    if findRemoteSlot(pattern) then
      return rejectSlot(findRemoteSlot(pattern)), true
    end
  end
  local names = {}
  for i, index in ipairs(keys or {}) do
    names[i] = args[index]
  end
  if not keys and #args > 0 and name ~= 'publish' and name ~= 'spublish' then
    names = try('COMMAND', 'GETKEYS', name, unpack(args))
  end
  for _, key in ipairs(names) do
    if findRemoteSlot(key) then
      return rejectSlot(findRemoteSlot(key))
    end
  end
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

-- Returns the reply, and true if even redis.pcall has to raise it.
return function(command, name, args, keys)
  local isKeyspace = not keys and isOneOf(KEYSPACE_COMMANDS, name)
  local err, isFatal = abortReply, abortReply ~= nil
  if not err and isKeyspace and select(2, pcall(base.acl_check_cmd, name, unpack(args))) == false then
    return try(command, unpack(args)) -- The server denies it.
  end
  err = err or checkNames(name, args, keys)
  if not err and not hasAllSlots then
    err, isFatal = checkSlots(name, args, keys)
  end
  if err then
    return { err = err }, isFatal
  end
  hasRun = true
  if isKeyspace then
    return runOnKeyspace(command, name, args)
  end
  return (try(command, unpack(args)))
end
