// The inverses of the writes to a part of a string, which may be large. See `invert` in `create-journal.ts`.
export const INVERT_STRING_LUA: string = `
local name, args, ask, _, _, entries, _, allow = ...
local key = args[1]
local length = ask('sTRLEN', key)
if length == 0 then
  return nil
end
local offset = name == 'append' and length or name == 'setbit' and math.floor(args[2] / 8) or tonumber(args[2])
local old = offset < length and ask('gETRANGE', key, offset, offset + (name == 'setbit' and 0 or #tostring(args[3]) + 32))
allow('SETRANGE', key, 0, '')
allow('GETRANGE', key, 0, 0)
allow('SET', key, '')
return function()
  entries[#entries + 1] = function()
    if old then
      ask('SETRANGE', key, offset, old)
    end
    if ask('sTRLEN', key) > length then
      ask('SET', key, ask('gETRANGE', key, 0, length - 1))
    end
  end
end
`;
