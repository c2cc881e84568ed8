/** The data of an RDB file, as the body of a Lua loop over `i`. `text(n)` returns n random hexadecimal digits. */
export interface LoadShape {
  readonly name: string;
  readonly description: string;
  readonly keyCount: number;
  readonly write: string;
}

export const LOAD_SHAPES: readonly LoadShape[] = [
  {
    name: 'strings',
    description: 'strings of 32 bytes',
    keyCount: 2_000_000,
    write: `call('SET', 'key:' .. i, text(32))`,
  },
  {
    name: 'expiring',
    description: 'strings of 32 bytes with a TTL',
    keyCount: 500_000,
    write: `call('SET', 'session:' .. i, text(32), 'EX', 86400 + i % 5000)`,
  },
  {
    name: 'json',
    description: 'JSON strings of 300 bytes',
    keyCount: 300_000,
    write: `local items = {}
for j = 1, 5 do items[j] = '{"product":"' .. text(12) .. '","quantity":' .. j .. ',"currency":"EUR"}' end
call('SET', 'cart:' .. i, '{"items":[' .. table.concat(items, ',') .. ']}')`,
  },
  {
    name: 'hashes',
    description: 'hashes of 5 fields',
    keyCount: 500_000,
    write: `call('HSET', 'user:' .. i, 'name', text(12), 'mail', text(20), 'age', i % 90, 'city', 'x' .. i % 1000, 'n', i)`,
  },
  {
    name: 'sorted-sets',
    description: 'sorted sets of 50,000 members',
    keyCount: 30,
    write: `for j = 1, 50000 do call('ZADD', 'board:' .. i, math.random(1e6), text(16)) end`,
  },
  {
    name: 'large',
    description: 'strings of 4 MB',
    keyCount: 60,
    write: `if i == 1 then noise = text(4e6) end call('SET', 'blob:' .. i, noise)`,
  },
];

/** Returns a script that writes the keys of a shape. */
export function buildFillScript({ keyCount, write }: LoadShape): string {
  return `local call, noise = redis.call, ''
local function text(length)
  local parts = {}
  for j = 1, math.ceil(length / 40) do parts[j] = redis.sha1hex(math.random(2 ^ 30) .. ':' .. j) end
  return table.concat(parts):sub(1, length)
end
for i = 1, ${keyCount} do ${write} end
return 1`;
}
