import { expect, test } from 'vitest';
import { resolveUpstream } from './upstream-option.ts';

test('parses host names, IPv6, encoded logins, TLS and the database', () => {
  const upstream = 'rediss://us%65r:p%40,s@cache.example/3, rediss://[::1]:7000/3';
  expect(resolveUpstream({ upstream })).toEqual({
    kind: 'detect',
    usesTls: true,
    database: 3,
    seeds: [
      {
        address: 'cache.example:6379',
        credentials: { username: 'user', password: 'p@,s' },
        url: 'rediss://cache.example:6379',
      },
      { address: '[::1]:7000', credentials: null, url: 'rediss://[::1]:7000' },
    ],
  });
  expect(resolveUpstream({ upstream: { sentinel: ['redis://s'], name: 'main' } })).toMatchObject({
    kind: 'sentinel',
    seeds: [{ address: 's:26379' }],
  });
});

test.each<[unknown, string]>([
  ['host:6379', 'the URL is invalid'],
  ['redis://:sec/ret@host', 'Percent-encode'],
  ['redis://:sec#ret@host', 'Percent-encode'],
  ['redis://:sec%ret@host', 'Write "%" as "%25"'],
  ['redis://secret@host', 'no password'],
  ['redis://host?password=sec&ret=1', 'a parameter is not supported'],
  ['redis+sentinel://:secret@host/main', 'names a master'],
  ['redis://:secret@a,redis://a', 'a:6379 is listed twice'],
  ['redis://a/1,redis://b/2', 'same scheme and database'],
  [{ shards: [] }, 'expected 1 to'],
  [{ shard: ['redis://a'] }, 'did you mean'],
  [{ shards: ['redis://a'], cluster: ['redis://a'] }, 'expected a URL'],
  [{ sentinel: ['redis://a'] }, 'requires name'],
])('rejects %j without showing the password', (upstream, text) => {
  expect(() => resolveUpstream({ upstream })).toThrow(text);
  expect(() => resolveUpstream({ upstream })).not.toThrow(/sec.?ret/);
});

test('rejects options of a managed cluster', () => {
  const options = { upstream: 'redis://a', controlPassword: 'control-secret' };
  expect(() => resolveUpstream(options)).toThrow('controlPassword: cannot be combined');
});

test.each<[unknown, boolean, string[]]>([
  ['valkey://a,valkey://b', false, ['a:6379', 'b:6379']],
  [new URL('valkeys://a:1'), true, ['a:1']],
  [['rediss://a', new URL('valkeys://b')], true, ['a:6379', 'b:6379']],
  [{ cluster: [new URL('redis://a')] }, false, ['a:6379']],
])('accepts %j', (upstream, usesTls, addresses) => {
  const seeds = addresses.map((address) => ({ address }));
  expect(resolveUpstream({ upstream })).toMatchObject({ usesTls, seeds });
});
