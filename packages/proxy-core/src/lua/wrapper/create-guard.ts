// The guard of database 0. It rejects access to keys outside `slots`, to reserved names and to other databases.
//
// With the undo (`create-undo.ts`), a key of another server stops the script without effect.
//
// If a script has no declared keys and its first key is on another server, it aborts without side effects, so that it
// can be retried there. That error repeats the nonce that may end `slots`, after ' #'.
//
// The first declared key, if there is one, belongs to this server, unless "declared" is set. That has all declared keys,
// of which this server then has copies.
export const CREATE_GUARD_LUA: string = String.raw`
local base, slots, firstKey, declared, undo = ...
local find, try = string.find, base.pcall
local hasAllSlots, isWholeNode = find(slots, ALL_SLOTS, 1, true) == 1, find(slots, WHOLE_NODE, 1, true)
local hasRun, abortReply, firstUsed = false, nil, nil

-- The rule that has matched last, which is likely to match again.
local lastPrefix

-- Returns what decides the slot of a key, as in KeyPlacement.
local function getTag(key)
  if type(key) == 'number' then
    key = string.format('%.17g', key)
  end
  local tag = string.match(key, '^[^{]*{([^}]+)}')
  if tag or lastPrefix and string.sub(key, 1, #lastPrefix) == lastPrefix then
    return tag or lastPrefix
  end
  for prefix in string.gmatch(slots, '{([^}]+)}') do
    if string.sub(key, 1, #prefix) == prefix then
      lastPrefix = prefix
      return prefix
    end
  end
  return key
end

-- By hash tag, the slot if it is on another server, or else false.
local remoteSlots = firstKey and not declared and { [getTag(firstKey)] = false } or {}

local function isOneOf(names, name)
  return find(names, ' ' .. name .. ' ', 1, true)
end

local function isReserved(key)
  return find(key, RESERVED_KEY_PREFIX, 1, true) == 1
end

local function findRemoteSlot(key)
  local tag = getTag(key)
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
  for first, last in string.gmatch(string.match(slots, '^[%d,-]*'), '(%d+)-(%d+)') do
    if slot >= tonumber(first) and slot <= tonumber(last) then
      remoteSlots[tag] = false
    end
  end
  return remoteSlots[tag]
end

-- Returns the error for a key of another server, and true if the script has to abort.
local function rejectSlot(slot)
  if hasRun or firstKey then
    return NON_LOCAL_KEY .. NON_LOCAL_HINT
  end
  -- No command may run any more, even if the script catches the error.
  abortReply = NON_LOCAL_KEY .. ' (slot ' .. slot .. ')' .. (string.match(slots, ' #.*') or '')
  return abortReply, true
end

local checkNames, listPatterns, runOnKeyspace
if HAS_ANY_COMMAND then
  checkNames, listPatterns, runOnKeyspace = (COMMAND_CHECKS)(isOneOf, isReserved, isWholeNode)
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
    if not (declared and declared[key]) and findRemoteSlot(key) then
      if not (undo and (hasRun or firstKey)) then
        return rejectSlot(findRemoteSlot(key))
      end
      -- The next attempt of a script without declared keys runs where this key is.
      if firstUsed and not firstKey then
        undo.miss(firstUsed)
      end
      undo.miss(key)
    end
  end
  firstUsed = firstUsed or names[1]
end

-- Returns the reply, and true if even redis.pcall has to raise it.
return function(command, name, args, keys)
  local isKeyspace = not keys and isOneOf(KEYSPACE_COMMANDS, name)
  local err, isFatal = abortReply, abortReply ~= nil
  if not err and isKeyspace and select(2, pcall(base.acl_check_cmd, name, unpack(args))) == false then
    return try(command, unpack(args)) -- The server denies it.
  end
  err = err or checkNames and checkNames(name, args, keys)
  for _, index in ipairs(keys or {}) do
    err = err or isReserved(args[index]) and RESERVED_NAME
  end
  if not err and not hasAllSlots then
    err, isFatal = checkSlots(name, args, keys)
  end
  if err then
    if isFatal and undo then
      undo.reject(err)
    end
    return { err = err }, isFatal
  end
  hasRun = true
  if isKeyspace then
    return runOnKeyspace(command, name, args)
  end
  return (try(command, unpack(args)))
end
`;
