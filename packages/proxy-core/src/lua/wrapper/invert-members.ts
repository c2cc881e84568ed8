// The inverses of the writes to hashes, sets and sorted sets: each member gets back what it had. See `invert` in
// `create-journal.ts`.
export const INVERT_MEMBERS_LUA: string = `
local name, args, ask, log, _, _, _, allow = ...
local key, kind = args[1], string.sub(name, 1, 1)

if name == 'spop' then
  allow('SADD', key, '')
  return function(reply)
    local members = type(reply) ~= 'table' and { [reply or false] = true } or reply.set or {}
    for _, member in ipairs(type(reply) == 'table' and reply or {}) do
      members[member] = true
    end
    for member in pairs(members) do
      if member then
        log('SADD', key, member)
      end
    end
  end
elseif name == 'smove' then
  for i = 1, 2 do
    log(ask('sISMEMBER', args[i], args[3]) == 1 and 'SADD' or 'SREM', args[i], args[3])
  end
  return true
end

local members = {}
if name == 'zpopmin' or name == 'zpopmax' then
  local count = tonumber(args[2] or 1)
  members = count > 0 and ask(name == 'zpopmin' and 'zRANGE' or 'zREVRANGE', key, 0, count - 1) or {}
elseif string.find(name, '^zremrangeby') then
  members = ask(name == 'zremrangebyrank' and 'zRANGE' or name == 'zremrangebylex' and 'zRANGEBYLEX' or 'zRANGEBYSCORE', key, args[2], args[3])
else
  local first, step = 2, 2
  if name == 'hdel' or kind == 's' or name == 'zrem' then
    step = 1
  elseif kind ~= 'h' then
    while type(args[first]) == 'string' and string.find(' nx xx gt lt ch incr ', ' ' .. string.lower(args[first]) .. ' ', 1, true) do
      first = first + 1
    end
    step = kind == 'g' and 3 or 2
    first = first + step - 1
  end
  for i = first, #args, step do
    members[#members + 1] = args[i]
  end
end

for from = 1, #members, 1000 do
  local to = math.min(from + 999, #members)
  local before = ask(kind == 'h' and 'hMGET' or kind == 's' and 'sMISMEMBER' or 'zMSCORE', key, unpack(members, from, to))
  local times
  for i, old in ipairs(before) do
    local member = members[from + i - 1]
    if kind == 's' then
      log(old == 1 and 'SADD' or 'SREM', key, member)
    elseif not old then
      log(kind == 'h' and 'HDEL' or 'ZREM', key, member)
    elseif kind ~= 'h' then
      log('ZADD', key, old, member)
    else
      local hasTimes = times or (redis.VALKEY_VERSION_NUM or 0) >= 0x90000 or redis.REDIS_VERSION_NUM >= 0x70400
      times = times or hasTimes and ask('hPEXPIRETIME', key, 'FIELDS', #before, unpack(members, from, to)) or {}
      if (times[i] or 0) > 0 then
        log('HPEXPIREAT', key, string.format('%.0f', times[i]), 'FIELDS', 1, member)
      end
      log('HSET', key, member, old)
    end
  end
end
return true
`;
