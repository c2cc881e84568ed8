// Replaces the globals through which a script could reach the server's own redis.call, or change the interpreter that all
// scripts share. Lua has lexical scope, so it is enough to shadow their names. This relies on read-only globals, which
// servers have since Redis 7.0.
//
// Returns the values in the order of `SHADOWED_NAMES`. The remaining names become nil: `load`, `getfenv`, `setfenv`,
// `debug`, and `newproxy`, whose finalizers would run during later scripts.
export const SANDBOX_LUA: string = String.raw`
local calls = ...

local function createView(index)
  return setmetatable({}, {
    __metatable = false,
    __index = index,
    __newindex = function()
      error('Attempt to modify a readonly table', 2)
    end,
  })
end

local own = { redis = createView(calls) }
own.server = own.redis

local function listValues()
  return own.redis, own.server, own._G, own.loadstring, own.cjson, own.getmetatable, own.collectgarbage
end

own._G = createView(function(_, name)
  if type(name) ~= 'string' or string.find(',' .. SHADOWED_NAMES .. ',', ',' .. name .. ',', 1, true) then
    return own[name]
  end
  return _G[name]
end)

-- Compiles the code inside the same scope.
function own.loadstring(code, name)
  if type(code) ~= 'string' then
    error('bad argument #1 to loadstring (string expected)', 2)
  end
  -- The bare code comes first, for the parser's own errors. The space rules out bytecode.
  local chunk, err = loadstring(' ' .. code, name or code)
  if chunk then
    chunk, err = loadstring('local ' .. SHADOWED_NAMES .. '=... return function(...) ' .. code .. '\nend', name or code)
  end
  if not chunk then
    return nil, err
  end
  return (chunk(listValues()))
end

-- A script that uses the settings of cjson gets its own instance.
local json = cjson
own.cjson = createView(function(_, name)
  if json == cjson and name ~= 'encode' and name ~= 'decode' and name ~= 'null' then
    json = cjson.new()
  end
  return json[name]
end)

-- Older servers have writable metatables for strings and other basic types.
function own.getmetatable(value)
  return type(value) == 'table' and getmetatable(value) or nil
end

function own.collectgarbage(option)
  if option ~= nil and option ~= 'collect' and option ~= 'count' and option ~= 'step' then
    error('a script cannot change the settings of the garbage collector', 2)
  end
  return collectgarbage(option)
end

return listValues()
`;
