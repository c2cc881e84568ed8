import { Buffer } from 'node:buffer';
import { compileUser } from '@undermoon/acl';
import { expect, test } from 'vitest';
import type { ScriptUser } from '../protocol/binding.ts';
import { getRemovedCommands } from './mirror-rules.ts';
import { analyzeLibrary, analyzeScript } from './script-facts.ts';
import { chooseMirror, chooseParts, PART } from './script-policy.ts';
import { avoidTailCalls } from './script-text.ts';

const analyze = (source: string) => analyzeScript(Buffer.from(source));
const toReturns = (names: string): string[] => names.split(' ').map((name) => `return ${name}`);

test.each([
  "local rcall = redis.call return rcall('GET', cjson.encode(ARGV)) or cjson.null",
  "redis.log(redis.LOG_DEBUG, 'debug') -- _G\nreturn server . pcall('echo', [==[ ]] load ]==])",
  '#!lua flags=no-writes\nreturn "\\" _G"',
  'local payload, my_G = 1, 2 --[[ \n getfenv ]]',
  'local debug, server = ARGV.load, {} return debug, server',
])('passes the word check: %s', (source) => {
  expect(analyze(source).passesWordCheck).toBe(true);
});

test.each([
  ...toReturns('_G load loadstring getfenv setfenv getmetatable newproxy debug collectgarbage'),
  'cjson.decode_max_depth(1)',
  'local json = cjson',
  'cjson.encode_keep_buffer(false)',
  "redis['set_repl'](0)",
  'redis.set_repl(0)',
  "return 'a' .. redis..call",
  'redis:call()',
  'local _G = _G',
  'do local _G end return _G',
  'for _G = 1, _G do end',
  'if ARGV then local _G elseif _G then end',
  'local f = function(_G) end return { [1] = _G }',
  '-- comment\rreturn _G',
  '--[==[ ]] ]==] return _G',
  "return '\\\\', _G --'",
  "return '\\z', _G --'",
  '--[=\nreturn _G --]=]',
  '---[[\nreturn _G --]]',
  `return ${'1 + '.repeat(50_000)}1`,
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
  ...toReturns('error assert pcall xpcall coroutine rawset setmetatable _G loadstring'),
  ...toReturns('redis.pcall server.error_reply redis.setresp cjson.decode cmsgpack.unpack_one'),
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
  expect(avoidTailCalls(source, analyze(source).tailCalls)).toBe(expected ?? source);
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
  ["'DEL', unpack(KEYS)", true],
  ["'DEL', KEYS[1], unpack(ARGV)", false],
  ["'MSET', KEYS[1], ARGV[1], KEYS[2], 1", true],
  ["'MSET', KEYS[1], unpack(ARGV)", false],
])('a call with %s uses only declared keys: %s', (args, isDeclared) => {
  expect(analyze(`return redis.call(${args})`).usesDeclaredKeysOnly).toBe(isDeclared);
});

test.each([
  ["local call, a, b = redis.call, unpack(KEYS) call('set', b, a)", true],
  ["for _, key in ipairs(KEYS) do redis.call('incr', key) end", true],
  ["local keys = KEYS for i = 1, #keys do redis.call('incr', keys[i]) end", true],
  ["local function add(n, key) redis.call('incrby', key, n) end add(1, KEYS[1])", true],
  ["local function add(key) redis.call('incr', key) end add(KEYS[1]) add(ARGV[1])", false],
  ["local function add(key) redis.call('incr', key) end pcall(add, ARGV[1])", false],
  ["local add = function(key) redis.call('incr', key) end add(ARGV[1])", false],
  ["for key in pairs(KEYS) do redis.call('incr', key) end", false],
  ["local key = KEYS[1] key = ARGV[1] redis.call('incr', key)", false],
  ["local key = KEYS[1] or ARGV[1] redis.call('incr', key)", false],
  ["local keys = KEYS keys[1] = 'a' redis.call('incr', KEYS[1])", false],
  ["table.insert(KEYS, 'a') redis.call('del', unpack(KEYS))", false],
  ["local _, keys = ipairs(KEYS) keys[1] = 'a' redis.call('incr', KEYS[1])", false],
  ["local KEYS = ARGV redis.call('incr', KEYS[1])", false],
  ["pcall(redis.call, 'incr', ARGV[1])", false],
  ["local t = { redis } t[1].call('incr', ARGV[1])", false],
])('%s uses only declared keys: %s', (source, isDeclared) => {
  expect(analyze(source).usesDeclaredKeysOnly).toBe(isDeclared);
});

test.each([
  ['table.sort(args)', true],
  ['table.sort(args, function(a, b) return a < b end)', true],
  ['table.sort(args, helper)', false],
  ['table.foreachi(args, helper)', false],
])('a function with %s uses only declared keys: %s', (body, isDeclared) => {
  const code = `local count = 0 local function helper(_, key) count = count + redis.call('incr', key) end
    redis.register_function('f', function(keys, args) ${body} end)`;
  expect(analyzeLibrary(code, ['f']).facts[0]?.usesDeclaredKeysOnly).toBe(isDeclared);
});

test.each([
  [true, "return redis.call('GET', KEYS[1])"],
  [true, "local call = redis.pcall return { call('time'), call('hget', KEYS[1], 'set') }"],
  [false, "if ARGV[1] then redis.call('del', KEYS[1]) end return redis.call('get', KEYS[1])"],
  [false, "return redis.call('getex', KEYS[1])"],
  [false, "return redis.call('publish', KEYS[1], 1)"],
  [false, 'return redis.call(ARGV[1], KEYS[1])'],
  [false, "local name = 'get' name = ARGV[1] return redis.call(name, KEYS[1])"],
  [false, "return pcall(redis.call, 'del', KEYS[1])"],
  [false, "return _G['redis'].call('del', KEYS[1])"],
  [false, "return redis.call('get', ARGV[1])"],
  [false, 'not Lua'],
])('only reads its keys is %s for: %s', (expected, source) => {
  expect(analyze(source).onlyReadsKeys).toBe(expected);
});
