// Runs a script whose source is an argument, so that the server keeps one copy of the wrapper for all such scripts.
export const RUNNER_LUA: string = `
-- The source precedes the four arguments of the wrapper.
local source = table.remove(ARGV, #ARGV - 4)
local script, err = loadstring('local ' .. SHADOWED_NAMES .. '=...;' .. source, '@user_script')
if not script then
  return { err = 'ERR Error compiling script (new function): ' .. err }
end

local results = { (WRAPPER)({}) }
return results[1](function()
  return script(unpack(results, 2))
end)
`;
