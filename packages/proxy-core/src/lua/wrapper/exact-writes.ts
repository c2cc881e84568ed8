// Returns a `redis` whose VADD and SORT replicate exactly. `forwarding/exact-writes.ts` says why they do not, and does the
// same for these commands outside of scripts.
export const EXACT_WRITES_LUA: string = `
local original = ...
local call = original.call

local function isWord(value, word)
  return type(value) == 'string' and string.upper(value) == word
end

local function addAgain(key, args)
  local at = isWord(args[1], 'REDUCE') and 3 or 1
  at = at + 2 + (isWord(args[at], 'VALUES') and tonumber(args[at + 1]) or 0)
  local element = args[at]
  local attributes = call('VGETATTR', key, element)
  local isAlone = call('VCARD', key) == 1
  if isAlone then
    args[at] = element .. '.'
    call('VADD', key, unpack(args))
    args[at] = element
  end
  call('VREM', key, element)
  call('VADD', key, unpack(args))
  if attributes then
    call('VSETATTR', key, element, attributes)
  end
  if isAlone then
    call('VREM', key, element .. '.')
  end
end

local function storeAgain(args)
  local at, hasWeights, isAlpha, destination = 1, false, false, nil
  while args[at] do
    local option = string.upper(args[at])
    hasWeights, isAlpha = hasWeights or option == 'BY', isAlpha or option == 'ALPHA'
    destination = option == 'STORE' and args[at + 1] or destination
    at = at + (({ BY = 2, GET = 2, STORE = 2, LIMIT = 3 })[option] or 1)
  end
  if hasWeights and isAlpha then
    call('RESTORE', destination, 0, call('DUMP', destination), 'REPLACE')
  end
end

local function createCall(run)
  return function(...)
    local reply, command, key = run(...), ...
    if (reply == 0 or reply == false) and isWord(command, 'VADD') then
      addAgain(key, { select(3, ...) })
    elseif type(reply) == 'number' and reply > 0 and isWord(command, 'SORT') then
      storeAgain({ select(3, ...) })
    end
    return reply
  end
end

return setmetatable({ call = createCall(call), pcall = createCall(original.pcall) }, { __index = original })
`;
