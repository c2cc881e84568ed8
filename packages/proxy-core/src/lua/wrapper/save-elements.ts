// Saves a collection for a user who may not call RESTORE. See `create-journal.ts`.
export const SAVE_ELEMENTS_LUA: string = `
local key, kind, ask, log = ...
if kind == 'list' then
  for _, element in ipairs(ask('lRANGE', key, 0, -1)) do
    log('LPUSH', key, element)
  end
elseif kind == 'hash' or kind == 'set' or kind == 'zset' then
  local members = kind == 'zset' and ask('zRANGE', key, 0, -1) or ask(kind == 'set' and 'sMEMBERS' or 'hKEYS', key)
  local invertMembers = INVERT_MEMBERS
  for i = #members, 1, -1 do
    invertMembers(kind == 'hash' and 'hdel' or kind == 'set' and 'srem' or 'zrem', { key, members[i] }, ask, log)
  end
else
  error({ isDenied = true, key = key })
end
return log('DEL', key)
`;
