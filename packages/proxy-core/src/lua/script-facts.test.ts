import { Buffer } from 'node:buffer';
import { compileUser } from '@undermoon/acl';
import { expect, test } from 'vitest';
import type { ScriptUser } from '../protocol/binding.ts';
import { getRemovedCommands } from './mirror-rules.ts';
import { analyzeScript } from './script-facts.ts';
import { chooseMirror, chooseParts, PART } from './script-policy.ts';
import { avoidTailCalls } from './script-text.ts';

const analyze = (source: string) => analyzeScript(Buffer.from(source));

test.each([
  "local rcall = redis.call return rcall('GET', cjson.encode(ARGV)) or cjson.null",
  "redis.log(redis.LOG_DEBUG, 'debug') -- _G\nreturn server . pcall('echo', [==[ ]] load ]==])",
  '#!lua flags=no-writes\nreturn "\\" _G"',
  'local payload, my_G = 1, 2 --[[ \n getfenv ]]',
])('passes the word check: %s', (source) => {
  expect(analyze(source).passesWordCheck).toBe(true);
});

test.each([
  ...'_G load loadstring getfenv setfenv getmetatable newproxy debug collectgarbage'.split(' '),
  'cjson.decode_max_depth(1)',
  'local json = cjson',
  'cjson.encode_keep_buffer(false)',
  "redis['set_repl'](0)",
  'redis.set_repl(0)',
  "'a' .. redis..call",
  '-- comment\r_G',
  '--[==[ ]] ]==] _G',
  "'\\\\' _G --'",
  '--[=\n_G --]=]',
  '---[[\n_G --]]',
  'return 1\0--1, _G',
  `${' '.repeat(2 ** 20)}return 1`,
])('fails the word check: %#', (source) => {
  expect(analyze(source).passesWordCheck).toBe(false);
});

test.each([
  ['~* &* +@all -get', "redis.call('SORT', 'k') redis.call('JSON.GET', 'k')", 'strict'],
  ['~* &* +@all -get', 'redis.call(unpack(ARGV))', 'strict'],
  ['~* &* +@all -get', "redis.call('Copy', 'a', 'b')", 'sandbox'],
  ['~a* &news +@all', "redis.call('set', 'a') redis.call('publish', 'job.added')", 'strict'],
  ['~a* +@all', "redis.call(ARGV[1], 'a') redis.call('HEXPIRE', 'a')", 'strict'],
  ['~a* +@all', "local name = 'pfmerge'", 'sandbox'],
  ['~a* +@all', "local call = redis.call call('JSON.GET', 'a')", 'sandbox'],
  ['~a* +@all', 'redis.call(unpack(ARGV))', 'sandbox'],
  ['~* +get (%W~a* +set)', "redis.call('set', 'a')", 'sandbox'],
  ['~* &*:news +@all', "redis.call('publish', 'a')", 'sandbox'],
  ['~* &* +@all -get', 'return _G', 'sandbox'],
])('gives %s for %s the %s mirror', (rules, source, kind) => {
  expect(chooseMirror(analyze(source), getRemovedCommands(compileUser(rules), null))).toBe(kind);
});

test.each([
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
  'local t = {ok = cjson.encode(ARGV)} t[1], t[#t + 1] = cmsgpack.pack(1), 2 return t[t[1]] == 1',
  "#!lua flags=no-writes\nreturn 'err' -- error",
])('finds no way to forge an error in: %s', (source) => {
  expect(analyze(source).mayForgeErrors).toBe(false);
});

test.each([
  ...'error assert pcall xpcall coroutine rawset setmetatable _G loadstring'.split(' '),
  ...'redis.pcall server.error_reply redis.setresp cjson.decode cmsgpack.unpack_one'.split(' '),
  'return __redis__err__handler(ARGV[1])',
  'return __server__err__handler(ARGV[1])',
  't.err = ARGV[1]',
  'local unpacker = cmsgpack',
  "local r = redis return r['pcall']",
  "return {['err'] = ARGV[1]}",
  't[ [[err]] ] --[[ ]] = 1',
  't[ARGV[1]]\n= 1',
  "t[#t + 1 and 'err'] = 1",
  't[k], n = 1, 2',
  '#!js\nreturn 1',
  `${' '.repeat(2 ** 20)}return 1`,
])('finds a way to forge an error: %#', (source) => {
  expect(analyze(source).mayForgeErrors).toBe(true);
});

test('does not take code after a NUL byte for a comment', () => {
  expect(analyze("return 1\0--1, redis.call('get', 'a')").usesDeclaredKeysOnly).toBe(false);
});

test('analyzes a script whose name for redis.call is too long for a pattern', () => {
  const source = `local ${'a'.repeat(70_000)} = redis.call`;
  expect(analyze(source).passesWordCheck).toBe(true);
  expect(avoidTailCalls(source)).toBe(source);
});

test('includes only the parts that a call needs', () => {
  const user: ScriptUser = { kind: 'strict', name: 'u', rules: '~a* +@all', tenant: null };
  const tenant = { keyPrefix: 't:', channelPrefix: 't:' };
  const declared = analyze("return redis.call('get', KEYS[1])");
  const derived = analyze("return redis.call('get', KEYS[1] .. ':x')");
  const unsafe = analyze('return cjson.decode_max_depth(1)');
  expect(chooseParts(derived, user, 'none')).toBe(0);
  expect(chooseParts(declared, user, 'undeclared')).toBe(0);
  expect(chooseParts(unsafe, null, 'none')).toBe(0);
  expect(chooseParts(declared, null, 'all')).toBe(PART.GUARD);
  expect(chooseParts(derived, { ...user, tenant }, 'undeclared')).toBe(PART.GUARD | PART.PREFIX);
  expect(chooseParts(unsafe, null, 'undeclared')).toBe(PART.SANDBOX);
  expect(chooseParts(unsafe, user, 'none')).toBe(PART.SANDBOX);
  expect(chooseParts(declared, { ...user, kind: 'sandbox' }, 'none')).toBe(PART.ACCESS);
});

test.each([
  ["return redis.call('a', f(')'))", "return (redis.call('a', f(')')))"],
  ['local c = redis.call return c(1) -- (', 'local c = redis.call return (c(1)) -- ('],
  [
    'return redis.call(function() return redis.call() end)',
    'return (redis.call(function() return (redis.call()) end))',
  ],
  ["return redis.call('get'):find('x')", null],
  ['local c = redis.call local function f(c) return c(1) end', null],
  ["return 'return redis.call()', other.redis.call(), f()", null],
])('avoids the tail calls in %s', (source, expected) => {
  expect(avoidTailCalls(source)).toBe(expected ?? source);
});

test.each([
  ["'RPOPLPUSH', KEYS[1], KEYS[2]", true],
  ["'LMOVE', KEYS[1], KEYS[2], 'LEFT', ARGV[1]", true],
  ["'DEL', KEYS[1], KEYS[2], KEYS[3]", true],
  ["'RPOPLPUSH', KEYS[1], ARGV[1]", false],
  ["'RPOPLPUSH', KEYS[1], KEYS[2] .. ':done'", false],
  ["'DEL', KEYS[1], KEYS[2], ARGV[1]", false],
  ["'MSET', KEYS[1], KEYS[2], ARGV[1], 1", false],
  ["'COPY', KEYS[1], KEYS[2], 'DB', 1", false],
])('a call with %s uses only declared keys: %s', (args, isDeclared) => {
  expect(analyze(`return redis.call(${args})`).usesDeclaredKeysOnly).toBe(isDeclared);
});
