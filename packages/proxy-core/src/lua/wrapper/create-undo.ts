// Lies between the wrapper and the server if a script may use keys of other shards. It has each write recorded in the
// journal, so that the guard can stop the script without effect.
//
// A script that has missed a key goes on for a while without its writes, to show which other keys it needs. Whatever it
// catches or returns from then on, its reply is the guard's error.
export const CREATE_UNDO_LUA: string = `
local base, slots = ...
local undo, journal, stop = { protocol = 2 }, nil, nil

-- The replicas need the inverses and the deferred commands, whatever the script has set since.
local replicateAll = HAS_SANDBOX and function()
  if undo.isUnreplicated then
    base.set_repl(base.REPL_ALL)
  end
end

-- reason is the guard's error, or nil for a missed key.
local function halt(reason)
  if not stop then
    if HAS_SANDBOX then
      replicateAll()
    end
    local isUndone = not journal or journal.undo()
    stop = { reason = reason, isUndone = isUndone, callsLeft = isUndone and 1000 or 0, keys = {} }
  end
  if reason then
    stop.callsLeft = 0
  end
end
undo.reject = halt

function undo.miss(key)
  halt()
  stop.keys[#stop.keys + 1] = key
end

local function createCall(run)
  return function(command, ...)
    local name = type(command) == 'string' and string.lower(command) or 'command'
    local isRead = string.find(UNCHANGING_COMMANDS, ' ' .. name .. ' ', 1, true)
    if stop then
      stop.callsLeft = stop.callsLeft - 1
      if stop.callsLeft < 0 then
        error({ err = NON_LOCAL_KEY })
      elseif not isRead then
        return not string.find(name, 'pop') and 0
      end
    end
    if isRead and (stop or not (journal and journal.isWaiting)) then
      return run(command, ...)
    end
    journal = journal or (CREATE_JOURNAL)(base, slots, undo)
    local reply, unsavedKey = journal.run(name, isRead, command, ...)
    if unsavedKey then
      halt(CANNOT_UNDO)
      stop.keys[1], reply = unsavedKey, { err = NON_LOCAL_KEY }
    end
    if type(reply) == 'table' and reply.err and (stop or run == base.call) then
      error(reply)
    end
    return reply
  end
end

-- Returns the reply for a script that has ended with this result.
function undo.finish(result, prefix, origin)
  if stop then
    return { err = (DESCRIBE_STOP)(stop, slots, prefix, origin) }
  end
  if HAS_SANDBOX then
    replicateAll()
  end
  result = journal and journal.flush() or result
  -- The proxy would run a script again that imitates the guard's error.
  local err = type(result) == 'table' and rawget(result, 'err')
  if type(err) == 'string' and string.find(err, 'cluster%snode,') then
    return { err = (string.gsub(err, 'cluster%snode,', 'cluster node;')) }
  end
  return result
end

local function setProtocol(...)
  base.setresp(...)
  undo.protocol = tonumber((...))
end

local api = { call = createCall(base.call), pcall = createCall(base.pcall), setresp = setProtocol }
-- A script that names set_repl fails the word check.
if HAS_SANDBOX and base.set_repl then
  function api.set_repl(...)
    base.set_repl(...)
    undo.isUnreplicated = tonumber((...)) ~= base.REPL_ALL
  end
end
return setmetatable(api, { __index = base }), undo
`;
