// Returns the indexes of a command's keys, or false if it has none or the command table does not tell.
// `isAmbiguous` is set if keys follow a keyword, which can also be the value of an option.
export const FIND_KEYS_LUA: string = `
local name, args = ...
local keys = {}

local function isOneOf(names)
  return string.find(names, ' ' .. name .. ' ', 1, true)
end

-- A negative last counts from the end.
local function range(first, last, step)
  for i = first, last < 0 and #args + 1 + last or math.min(last, #args), step do
    keys[#keys + 1] = i
  end
  return keys
end

-- The keys follow their number.
local function counted(index, step)
  local count = tonumber(args[index]) or 0
  return count > 0 and range(index + 1, index + count * step, step) or keys
end

-- One key follows the keyword, or with isHalf, the first half of the remaining arguments.
local function after(keyword, from, isHalf)
  keys.isAmbiguous = true
  for i = from, #args - 1 do
    if string.lower(string.match(args[i], '^[^%z]*')) == keyword then
      return range(i + 1, isHalf and (i + #args) / 2 or i + 1, 1)
    end
  end
  return keys
end

return (MATCH_KEY_SPECS)(isOneOf, range, counted, after)
`;
