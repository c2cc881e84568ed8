import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { functionsIn, scriptOfFunction } from './function-scripts.ts';

/** A reply to FUNCTION LIST WITHCODE with one library. */
function replyWith(code: string, ...names: string[]): Buffer {
  const list = (...elements: Buffer[]): Buffer =>
    Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]);
  const word = (text: string): Buffer => encodeCommand([text]).subarray(4);
  const functions = names.map((name) =>
    list(
      word('name'),
      word(name),
      word('description'),
      Buffer.from('$-1\r\n'),
      word('flags'),
      Buffer.from('*2\r\n+no-writes\r\n+allow-stale\r\n'),
    ),
  );
  const head = ['library_name', 'lib', 'engine', 'LUA', 'functions'].map(word);
  const text = word(`#!lua name=lib\n${code}`);
  return list(list(...head, list(...functions), word('library_code'), text));
}

test('a function becomes a script with its flags, and with the lines of its library', () => {
  const code = "redis.register_function('Look', look)\n\nreturn redis -- that is all";
  const found = functionsIn(replyWith(code, 'Look'))?.get('look') ?? null;
  const lines = found === null ? [] : scriptOfFunction(found).toString().split('\n');
  expect(lines[0]).toBe('#!lua flags=no-writes,allow-stale');
  expect(lines[1]).toMatch(/ redis\.register_function\('Look', look\)$/);
  expect(lines.slice(2, 5)).toEqual(['', 'return redis -- that is all', 'end)()']);
  expect(lines.at(-1)).toBe("return functions_of_library['Look'](KEYS,ARGV)");
});

test('an error, and a reply that was cut, have no functions', () => {
  expect(functionsIn(Buffer.from('-ERR no\r\n'))).toBeNull();
  expect(functionsIn(replyWith('x', 'f').subarray(0, -9))).toBeNull();
  expect(functionsIn(Buffer.from('*0\r\n'))?.size).toBe(0);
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
  ["redis.register_function('f', function(k) return redis.call('get', k[1]) end)", false],
  ["redis.register_function('f', function(keys, a) return redis.call('get', a[1]) end)", false],
  [
    "redis.register_function('f', function(keys) return redis.call('del', unpack(keys)) end)",
    false,
  ],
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
    false,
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
  expect(functionsIn(replyWith(code, 'f'))?.get('f') === null).toBe(isDeclaring);
});
