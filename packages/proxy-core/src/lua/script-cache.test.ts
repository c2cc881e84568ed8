import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import { CONFINEMENT } from './confined-script.ts';
import { ScriptCache, SeenScripts } from './script-cache.ts';

const LIMITS = { bytesMax: 10, digestsMax: 3, missingMs: 100 };

function host(): { scripts: Set<string> } {
  return { scripts: new Set() };
}

test('evicts the least recently used script', () => {
  const cache = new ScriptCache(LIMITS, String);
  cache.add('a', Buffer.from('aaaa'));
  cache.add('b', Buffer.from('bbbb'));
  expect(cache.getBody('a')).toEqual(Buffer.from('aaaa'));
  cache.add('c', Buffer.from('cccc'));
  expect(['a', 'b', 'c'].map((digest) => cache.has(digest))).toEqual([true, false, true]);
  cache.add('d', Buffer.alloc(11));
  expect([cache.has('d'), cache.count, cache.bytes]).toEqual([false, 2, 8]);
  cache.forget('a');
  expect([cache.count, cache.bytes]).toEqual([1, 4]);
});

test('evicts EVAL-only scripts first, unless they were used by digest', () => {
  const cache = new ScriptCache(LIMITS, String);
  cache.add('a', Buffer.from('aaaa'));
  cache.addRun('b', Buffer.from('bbbb'));
  cache.addRun('c', Buffer.from('cccc'));
  expect(['a', 'b', 'c'].map((digest) => cache.has(digest))).toEqual([true, false, true]);
  expect(cache.getBody('c')).toEqual(Buffer.from('cccc'));
  cache.addRun('d', Buffer.from('dddd'));
  expect(['a', 'c', 'd'].map((digest) => cache.has(digest))).toEqual([true, true, false]);
  expect(cache.bytes).toBe(8);
});

test('bounds the digests tracked per server', () => {
  const cache = new ScriptCache(LIMITS, String);
  const server = host();
  for (const digest of ['a', 'b', 'c', 'd']) cache.markLoaded(server, digest);
  expect([...server.scripts]).toEqual(['d']);
});

test('does not let wrapped scripts evict their originals', () => {
  const cache = new ScriptCache({ ...LIMITS, bytesMax: 100_000 }, String);
  const digests = Array.from({ length: 100 }, (_, i) => `${i}`);
  for (const digest of digests) cache.add(digest, Buffer.from(`return ${digest}`));
  for (const digest of digests) {
    const guarded = cache.getGuardedDigest(cache.getWrappedDigest(digest, CONFINEMENT) ?? '');
    expect(String(cache.getBody(guarded ?? ''))).toMatch(new RegExp(`;return ${digest}$`));
  }
  expect(digests.filter((digest) => !cache.has(digest))).toEqual([]);
  expect(cache.bytes).toBeLessThanOrEqual(100_000);
});

test('caches a failed lookup for a limited time', () => {
  const cache = new ScriptCache(LIMITS, String);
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
  expect(seen.has(around, 5, around.length - 2)).toBe(false);
  seen.add(body);
  expect(seen.has(around, 5, around.length - 2)).toBe(true);
  expect(seen.has(around, 4, around.length - 2)).toBe(false);
  for (let i = 0; i < 1000; i++) seen.add(Buffer.from(`return ${i}`));
  expect(seen.has(around, 5, around.length - 2)).toBe(false);
  seen.clear();
  expect(seen.has(Buffer.from('return 999'), 0, 10)).toBe(false);
});
