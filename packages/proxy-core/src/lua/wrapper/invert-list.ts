// The inverses of the writes to lists. See `invert` in `create-journal.ts`.
export const INVERT_LIST_LUA: string = `
local name, args, ask, log, _, entries, _, allow = ...
local key, side = args[1], string.upper(string.sub(name, 1, 1))
-- LINSERT and LREM find an element by its value, so this one stands in for it.
local marker = 'undermoon:undo:7f3a9c1e'

if name == 'lset' then
  local old = ask('lINDEX', key, args[2])
  if old then
    log('LSET', key, args[2], old)
  end
  return true
elseif name == 'ltrim' then
  local length, first, last = ask('lLEN', key), tonumber(args[2]), tonumber(args[3])
  first, last = math.max(first < 0 and first + length or first, 0), last < 0 and last + length or last
  if first > last then
    first, last = length, length
  end
  allow('LPUSH', key, '')
  allow('RPUSH', key, '')
  local front = first > 0 and ask('lRANGE', key, 0, first - 1) or {}
  local back = last + 1 < length and ask('lRANGE', key, last + 1, -1) or {}
  return function()
    for _, element in ipairs(front) do
      log('LPUSH', key, element)
    end
    for i = #back, 1, -1 do
      log('RPUSH', key, back[i])
    end
  end
elseif name == 'linsert' then
  allow('LREM', key, 1, '')
  allow('LSET', key, 0, '')
  local index = ask('lPOS', key, args[3])
  return not index or function()
    log('LREM', key, 1, marker)
    log('LSET', key, string.lower(args[2]) == 'after' and index + 1 or index, marker)
  end
elseif name == 'lrem' then
  allow('LINDEX', key, 0)
  allow('LSET', key, 0, '')
  allow('LINSERT', key, 'AFTER', '', '')
  allow('RPUSH', key, '')
  local count = tonumber(args[2])
  local indexes = ask('lPOS', key, args[3], 'RANK', count < 0 and -1 or 1, 'COUNT', math.abs(count))
  return #indexes == 0 or function()
    entries[#entries + 1] = function()
      table.sort(indexes)
      for _, index in ipairs(indexes) do
        local following = ask('lINDEX', key, index)
        if following then
          ask('LSET', key, index, marker)
          ask('LINSERT', key, 'AFTER', marker, following)
          ask('LSET', key, index, args[3])
        else
          ask('RPUSH', key, args[3])
        end
      end
    end
  end
elseif name == 'lmove' or name == 'rpoplpush' then
  local push, pop = string.upper(string.sub(args[3] or 'R', 1, 1)) .. 'PUSH', string.upper(string.sub(args[4] or 'L', 1, 1)) .. 'POP'
  allow(push, key, '')
  allow(pop, args[2])
  return function(reply)
    if reply then
      log(push, key, reply)
      log(pop, args[2])
    end
  end
end

local isPush = string.find(name, 'push')
local inverse = side .. (isPush and 'POP' or 'PUSH')
allow(inverse, key, 1)
return function(reply)
  if not reply or reply == 0 then
    return
  elseif isPush then
    log(inverse, key, #args - 1)
  else
    for _, element in ipairs(type(reply) == 'table' and reply or { reply }) do
      log(inverse, key, element)
    end
  end
end
`;
