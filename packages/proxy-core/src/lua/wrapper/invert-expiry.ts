// The journal has a key's time to live from its first write. That is enough, unless the new time deletes the key. See
// `invert` in `create-journal.ts`.
export const INVERT_EXPIRY_LUA: string = `
local name, args, ask = ...
if name == 'persist' then
  return true
end
local nowSeconds = string.find(name, 'at$') and ask('tIME')[1] + 1 or 0
return tonumber(args[2]) > nowSeconds * (string.find(name, '^p') and 1000 or 1) or nil
`;
