// Adds a tenant's prefixes to the arguments of a command. What keeps the script within the tenant is not this code, but
// its mirror, which also denies the commands whose keys are unknown here.
//
// Returns a function that removes the prefix from the keys in the reply, if that has any.
export const ADD_PREFIX_LUA: string = `
local name, args, keys, prefix, channelPrefix = ...

local function prepend(index, text)
  local arg = args[index]
  args[index] = arg and text .. (type(arg) == 'number' and string.format('%.17g', arg) or arg)
end

if name == 'publish' or name == 'spublish' then
  prepend(1, channelPrefix)
end
for _, index in ipairs(keys or {}) do
  prepend(index, prefix)
end

local from = #prefix + 1
if string.find(name, '^b.pop') and name ~= 'brpoplpush' or string.find(name, 'mpop$') then
  return function(reply)
    reply[1] = string.sub(reply[1], from)
  end
end
return string.find(name, '^xread') and function(reply)
  for _, stream in ipairs(reply) do
    stream[1] = string.sub(stream[1], from)
  end
  local map = {}
  for key, entries in pairs(reply.map or {}) do
    map[string.sub(key, from)] = entries
  end
  reply.map = reply.map and map
end
`;
