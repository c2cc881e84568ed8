import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { parseFunctionList, convertFunctionToScript } from './function-scripts.ts';

/** A reply to FUNCTION LIST WITHCODE with one library. */
function encodeLibraryReply(code: string, ...names: string[]): Buffer {
  const list = (...elements: Buffer[]): Buffer =>
    Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]);
  const bulk = (text: string): Buffer => encodeCommand([text]).subarray(4);
  const functions = names.map((name) =>
    list(
      bulk('name'),
      bulk(name),
      bulk('description'),
      Buffer.from('$-1\r\n'),
      bulk('flags'),
      Buffer.from('*2\r\n+no-writes\r\n+allow-stale\r\n'),
    ),
  );
  const head = ['library_name', 'lib', 'engine', 'LUA', 'functions'].map(bulk);
  const text = bulk(`#!lua name=lib\n${code}`);
  return list(list(...head, list(...functions), bulk('library_code'), text));
}

test('converts a function to a script, preserving flags and line numbers', () => {
  const code = "redis.register_function('Look', look)\n\nreturn redis -- that is all";
  const found = parseFunctionList(encodeLibraryReply(code, 'Look'))?.get('look') ?? null;
  const lines = found === null ? [] : convertFunctionToScript(found).toString().split('\n');
  expect(lines[0]).toBe('#!lua flags=no-writes,allow-stale');
  expect(lines[1]).toMatch(/ redis\.register_function\('Look', look\)$/);
  expect(lines.slice(2, 5)).toEqual(['', 'return redis -- that is all', 'end)()']);
  expect(lines.at(-1)).toBe("return functions_of_library['Look'](KEYS,ARGV)");
});

test('returns null for an error or a truncated reply', () => {
  expect(parseFunctionList(Buffer.from('-ERR no\r\n'))).toBeNull();
  expect(parseFunctionList(encodeLibraryReply('x', 'f').subarray(0, -9))).toBeNull();
  expect(parseFunctionList(Buffer.from('*0\r\n'))?.size).toBe(0);
});

test.each([
  ["redis.register_function('f', function(keys) return redis.call('get', keys[1]) end)", true],
  [
    `local function f(keys, args)
  local hash = keys[1]
  local time = redis.call('TIME')[1]
  if #keys > 1 then return redis.error_reply('one key') end
  redis.call('hset', hash, '_last_modified_', time)
  return redis.call('HSET', hash, unpack(args))
end
redis.register_function('f', f)`,
    true,
  ],
  [
    `local function f(keys) return redis.call('del', keys[1]) end
redis.register_function{function_name='f', callback=f, flags={'allow-oom'}}`,
    true,
  ],
  ["redis.register_function('f', function(KEYS, ARGV) return ARGV[1] end)", true],
  ["redis.register_function('f', function(k) return redis.call('get', k[1]) end)", true],
  ["redis.register_function('f', function(keys, a) return redis.call('get', a[1]) end)", false],
  ["redis.register_function('f', function(keys) return redis.call('del', unpack(keys)) end)", true],
  [
    `local function f(keys) return redis.call('del', keys[1]) end
redis.register_function('f', function() return f({'a'}) end)`,
    false,
  ],
  [
    `redis.register_function('f', function(keys)
  local key = keys[1]
  return redis.call('set', key, key)
end)`,
    true,
  ],
  [
    `redis.register_function('f', function(keys)
  local key = keys[1]
  key = key .. 'x'
  return redis.call('del', key)
end)`,
    false,
  ],
])('%s', (code, isDeclaring) => {
  expect(
    parseFunctionList(encodeLibraryReply(code, 'f'))?.get('f')?.facts.usesDeclaredKeysOnly,
  ).toBe(isDeclaring);
});
