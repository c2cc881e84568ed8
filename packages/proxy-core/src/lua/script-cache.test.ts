import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import { Script } from './script.ts';
import { PART } from './script-policy.ts';
import { SCRIPT_OVERHEAD_BYTES, ScriptCache, SeenScripts } from './script-cache.ts';

const LIMITS = { bytesMax: 2.5 * SCRIPT_OVERHEAD_BYTES, digestsMax: 3, missingMs: 100 };
const SIZE = SCRIPT_OVERHEAD_BYTES + 4;

function host(): { scripts: Set<string> } {
  return { scripts: new Set() };
}

test('evicts the least recently used script', () => {
  const cache = new ScriptCache(LIMITS, String, 'secret');
  cache.add('a', Buffer.from('aaaa'));
  cache.add('b', Buffer.from('bbbb'));
  expect(cache.getBody('a')).toEqual(Buffer.from('aaaa'));
  cache.add('c', Buffer.from('cccc'));
  expect(['a', 'b', 'c'].map((digest) => cache.has(digest))).toEqual([true, false, true]);
  cache.add('d', Buffer.alloc(LIMITS.bytesMax));
  expect([cache.has('d'), cache.count, cache.bytes]).toEqual([false, 2, 2 * SIZE]);
  cache.forget('a');
  expect([cache.count, cache.bytes]).toEqual([1, SIZE]);
});

test('evicts EVAL-only scripts first, unless they were used by digest', () => {
  const cache = new ScriptCache(LIMITS, String, 'secret');
  cache.add('a', Buffer.from('aaaa'));
  cache.addRun('b', Buffer.from('bbbb'));
  cache.addRun('c', Buffer.from('cccc'));
  expect(['a', 'b', 'c'].map((digest) => cache.has(digest))).toEqual([true, false, true]);
  expect(cache.getBody('c')).toEqual(Buffer.from('cccc'));
  cache.addRun('d', Buffer.from('dddd'));
  expect(['a', 'c', 'd'].map((digest) => cache.has(digest))).toEqual([true, true, false]);
  expect(cache.bytes).toBe(2 * SIZE);
});

test('bounds the digests tracked per server', () => {
  const cache = new ScriptCache(LIMITS, String, 'secret');
  const server = host();
  for (const digest of ['a', 'b', 'c', 'd']) cache.markLoaded(server, digest);
  expect([...server.scripts]).toEqual(['d']);
});

test('gives a script its own wrapper only after many calls, and within a limit', () => {
  const { wrapped } = new ScriptCache({ ...LIMITS, bytesMax: 100_000 }, String, 'secret');
  const scripts = Array.from(
    { length: 10 },
    (_, i) => new Script(`${i}`, Buffer.from(`return ${i}`)),
  );
  const hasOwn = (script: Script): boolean => wrapped.wrap(script, PART.GUARD).source === null;
  expect(new Set(scripts.map((script) => wrapped.wrap(script, PART.GUARD).digest)).size).toBe(1);
  for (const script of scripts) {
    expect(Array.from({ length: 200 }, () => hasOwn(script)).indexOf(true)).toBeGreaterThan(100);
  }
  expect(scripts.filter(hasOwn).length).toBeLessThan(5);
});

test('caches a failed lookup for a limited time', () => {
  const cache = new ScriptCache(LIMITS, String, 'secret');
  const server = host();
  expect(cache.isSettled(server, 'x', 0)).toBe(false);
  cache.markMissing('x', 0);
  expect([cache.isSettled(server, 'x', 99), cache.isSettled(server, 'x', 100)]).toEqual([
    true,
    false,
  ]);
  for (const digest of ['y', 'z', 'w']) cache.markMissing(digest, 10);
  expect(['x', 'y'].map((digest) => cache.isSettled(server, digest, 50))).toEqual([false, true]);
  cache.add('x', Buffer.from('x'));
  expect(cache.isSettled(server, 'x', 1000)).toBe(true);
});

test('recognizes a seen script body regardless of the surrounding bytes', () => {
  const seen = new SeenScripts();
  const body = Buffer.from('return redis.call("GET", KEYS[1])');
  const around = Buffer.concat([Buffer.from('$33\r\n'), body, Buffer.from('\r\n')]);
  expect(seen.find(around, 5, around.length - 2)).toBeNull();
  seen.add(new Script('', body));
  expect(seen.find(around, 5, around.length - 2)?.body).toBe(body);
  expect(seen.find(around, 4, around.length - 2)).toBeNull();
  for (let i = 0; i < 1000; i++) seen.add(new Script('', Buffer.from(`return ${i}`)));
  expect(seen.find(around, 5, around.length - 2)).toBeNull();
  seen.clear();
  expect(seen.find(Buffer.from('return 999'), 0, 10)).toBeNull();
});

test('recognizes the origin of a wrapped call only with its own secret', () => {
  const [own, other] = ['a', 'b'].map((secret) => new ScriptCache(LIMITS, String, secret));
  const digest = '0'.repeat(40);
  const { origin } = own!.wrapped.wrap(own!.add(digest, Buffer.from('return 1')), 0);
  expect(own!.wrapped.parseOrigin(origin)).toEqual({ digest, hasSource: true });
  expect(other!.wrapped.parseOrigin(origin)).toBeNull();
});
