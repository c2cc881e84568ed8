// A stream cannot get back an entry, so whatever removes one is deferred. An entry that is added can be deleted, although
// the stream then remembers its ID. See `invert` in `create-journal.ts`.
export const INVERT_STREAM_LUA: string = `
local name, args, ask, log, defer, _, addedCounts, allow = ...
local key = args[1]

-- A deferred command must not fail.
local function isId(value)
  local text = tostring(value)
  return #text < 32 and string.find(text, '^%d+%-%d+$') or #text < 15 and string.find(text, '^%d+$')
end

-- Returns XTRIM for the options from this index on, and the level of its deferral.
local function findTrim(from)
  local strategy, isLoose = string.lower(args[from]), args[from + 1] == '~'
  local last = from + ((isLoose or args[from + 1] == '=') and 2 or 1)
  local isValid = strategy == 'minid' and isId(args[last]) or strategy == 'maxlen' and string.find(args[last], '^[1-9]%d?%d?%d?%d?%d?%d?%d?%d?$')
  return isValid and { 'XTRIM', key, unpack(args, from, last) }, isLoose and 1 or 3
end

local function deferTrim(trim, level)
  trim.addedCount = string.lower(trim[3]) == 'maxlen' and (addedCounts[key] or 0)
  defer(trim, key, level)
end

if name == 'xadd' then
  local from = string.lower(args[2]) == 'nomkstream' and 3 or 2
  local trim, level = findTrim(from)
  local count = trim and #trim - 2 or 0
  if args[from + count] ~= '*' or IS_RESTRICTED and trim and not redis.acl_check_cmd(unpack(trim)) then
    return nil
  end
  allow('XDEL', key, 0)
  for _ = 1, count do
    table.remove(args, from)
  end
  return function(id)
    if id then
      addedCounts[key] = (addedCounts[key] or 0) + 1
      if trim then
        deferTrim(trim, level)
      end
      log('XDEL', key, id)
    end
  end
elseif not IGNORES_REPLIES or ask('tYPE', key).ok ~= 'stream' then
  return nil
elseif name == 'xtrim' then
  local trim, level = findTrim(2)
  if not trim or #trim ~= #args + 1 then
    return nil
  end
  deferTrim(trim, level)
  return 'deferred'
end

local first = name == 'xack' and 3 or 2
for i = first, math.max(#args, first) do
  if not isId(args[i]) then
    return nil
  end
end
defer({ name, unpack(args) }, key, 2)
return 'deferred'
`;
