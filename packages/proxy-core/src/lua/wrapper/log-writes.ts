// Surrounds the wrapper of a script that runs on copies of other shards' keys, which get its commands back. See
// `commands/atomic/write-back.ts`.
//
// The call then returns the log and the script's result. An entry has the reply and the arguments of a command that
// names a declared key and may have written. A log that would be too large is 0.
export const LOG_WRITES_LUA: string = `
local original, createWrapper = ...
local declared, log, size = {}, {}, 0
for _, key in ipairs(KEYS) do
  declared[key] = true
end

-- Servers format fractions and large round numbers in different ways.
local function toText(value)
  if type(value) ~= 'number' then
    return value
  end
  local isPlain = value % 1 == 0 and math.abs(value) < 2 ^ 53 and (value % 1e7 ~= 0 or 1 / value == math.huge)
  return isPlain and string.format('%.0f', value) or original.pcall('ECHO', value)
end

local function note(reply, command, ...)
  local entry, isDeclared, bytes = { (type(reply) == 'string' or type(reply) == 'number') and reply or 0, command, ... }, false, 64
  for i = 3, #entry do
    entry[i] = toText(entry[i])
    isDeclared, bytes = isDeclared or declared[entry[i]], bytes + #entry[i] + 16
  end
  if isDeclared then
    size = size + bytes
    log[#log + 1] = entry
    log = size < 4194304 and log
  end
end

local function createCall(run)
  return function(...)
    local reply = run(...)
    local hasRun = type(reply) ~= 'table' or not reply.err
    if log and hasRun and not string.find(READ_COMMANDS, ' ' .. string.lower((...)) .. ' ', 1, true) then
      note(reply, ...)
    end
    return reply
  end
end

local api = setmetatable({ call = createCall(original.call), pcall = createCall(original.pcall) }, { __index = original })

return function(...)
  local results = { createWrapper(api)(...) }
  return function(script)
    local result = results[1](script)
    local err = type(result) == 'table' and rawget(result, 'err')
    local isUndone = HAS_UNDO and type(err) == 'string' and string.find(err, NON_LOCAL_KEY .. HAD_NO_EFFECT, 1, true) == 1
    return { isUndone and {} or log or 0, result }
  end, unpack(results, 2)
end
`;
