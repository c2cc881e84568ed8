// Returns the error of a script that was stopped. `parseMiss` in `../script-guard.ts` reads it.
export const DESCRIBE_STOP_LUA: string = `
local stop, slots, prefix, origin = ...
local ending = ' script: ' .. string.match(origin, ':(%x+)')
if stop.reason and stop.reason ~= CANNOT_UNDO then
  return stop.reason .. (stop.isUndone and '' or KEPT_WRITES) .. ending
end

-- The same rule as in suggestPrefix.
local shared
local function share(key)
  shared = string.find(key, '^[^{]*{[^}]+}') and '' or shared or string.sub(key, 1, 64)
  while string.sub(key, 1, #shared) ~= shared do
    shared = string.sub(shared, 1, -2)
  end
end
for _, key in ipairs(KEYS) do
  share(prefix .. tostring(key))
end

local names, isListed, size = {}, {}, 0
for _, key in ipairs(stop.keys) do
  key = type(key) == 'number' and string.format('%.17g', key) or key
  share(key)
  if not isListed[key] and size < 16384 then
    local name = string.gsub(string.sub(key, #prefix + 1), '[^!#$&-~]', function(byte)
      return string.format('%%%02X', string.byte(byte))
    end)
    isListed[key], names[#names + 1], size = true, '"' .. name .. '"', size + #name + 16
  end
end

local rule = string.match(string.match(shared, '^[:._/-]?%w+[:._/-][%a:._/-]*') or '', '.*[:._/-]')
local cluster = string.match(slots, ' @(%S+)')
local fix = rule and cluster and 'run "undermoon cluster prefix add ' .. cluster .. ' ' .. rule .. '"' or USE_DATABASE
local problem = stop.reason or NON_LOCAL_KEY .. (stop.isUndone and HAD_NO_EFFECT or KEPT_WRITES)
return problem .. '; use the same {tag} in all its keys, or ' .. fix .. '. Keys: ' .. table.concat(names, ' ') .. ending
`;
