// Covers the commands that only the sandbox mirror has, because the server would allow forms of them that the proxy
// denies. `script-gate.test.ts` compares the two. Returns an error reply if the command must not run.
export const CHECK_ACCESS_LUA: string = `
local base, name, args = ...

-- Reads an argument as the server compares it. 18 bytes are one more than the longest name below.
local function readWord(index)
  return string.lower(string.match(string.sub(args[index] or '', 1, 18), '^[^%z]*'))
end

local function isDenied(...)
  return select(2, pcall(base.acl_check_cmd, ...)) == false
end

-- Tests a form of the command that servers check fully, and runs it only to get the server's denial.
local function probe(...)
  return isDenied(name, ...) and base.pcall(name, ...)
end

local isSort = name == 'sort' or name == 'sort_ro'
if isSort or name == 'georadius' or name == 'georadiusbymember' or name == 'xreadgroup' then
  -- If the keyword in front of a key occurs twice, the server checks one key and uses another.
  local seen = {}
  for i = 2, #args do
    local word = readWord(i)
    local isKeyword = word == 'store' or word == 'storedist' or word == 'streams'
    if (isKeyword or isSort) and string.find(args[i], '%z') or isKeyword and seen[word] then
      return {
        err = 'NOPERM a script of this user cannot repeat STORE, STOREDIST or STREAMS, or put a NUL byte in such options',
      }
    end
    seen[word] = true
  end
elseif name == 'set' then
  -- Some servers do not count IFEQ, IFNE, IFDEQ and IFDNE as a read.
  for i = 3, #args do
    if string.find(readWord(i), '^ifd?[en][qe]$') then
      return probe(args[1], '', 'get')
    end
  end
elseif name == 'copy' then
  for i = 3, #args do
    if readWord(i) == 'db' then
      return { err = 'ERR a script cannot use the DB option of COPY' }
    end
  end
elseif name == 'pfmerge' and #args == 1 then
  -- Some servers find no key in PFMERGE without sources.
  return probe(args[1], args[1])
elseif (name == 'delex' or name == 'delifeq' or name == 'hgetex') and #args > 0 then
  -- Servers do not count these comparisons as a read, and Valkey does not count HGETEX as a write.
  return isDenied(READ_WRITE_PROBE, '', 1, args[1])
    and { err = 'NOPERM this user has no permissions to read and write the key, which this command needs' }
elseif name == 'publish' or name == 'spublish' then
  return string.find(args[1] or '', RESERVED_CHANNEL_PREFIX, 1, true) == 1 and { err = RESERVED_NAME }
elseif not READS_ALL_KEYS then
  -- A module command without keys, such as FT.SEARCH, can read any key.
  local isKeyless = name == 'cluster' and readWord(1) == 'getkeysinslot'
    or string.find(name, '.', 1, true) and base.pcall('command', 'getkeys', name, unpack(args)).err
  return isKeyless and { err = 'NOPERM this command names no keys, so it needs read access to all keys' }
end
`;
