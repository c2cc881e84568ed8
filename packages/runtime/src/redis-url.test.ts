import { expect, it } from 'vitest';
import { redactUrl } from './redact-url.ts';
import { parseRedisUrl } from './redis-url.ts';

it.each([
  ['redis://h', { host: 'h', port: null, usesTls: false, password: null, database: null }],
  [' VALKEYS://[::1]:7000/3/\r\n', { host: '[::1]', port: 7000, usesTls: true, database: 3 }],
  ['redis://us%65r:p%40+@h/0', { username: 'user', password: 'p@+', database: 0 }],
  ['redis://h?db=3&username=u&password=p@%26', { database: 3, username: 'u', password: 'p@&' }],
  ['redis://h/3?db=3', { database: 3 }],
  ['rediss+sentinel://:p@h/main?db=1', { usesTls: true, masterName: 'main', database: 1 }],
])('reads %j', (text, value) => {
  expect(parseRedisUrl(text)).toMatchObject({ ok: true, value });
});

it.each([
  ['http://h', 'expected redis://'],
  ['redis://h/1?db=2', 'two different values for db'],
  ['redis://h?db=x', 'must be a number'],
  ['redis://h?ssl=true', 'the parameter "ssl" is not supported'],
  ['redis://h?password=a&secret=b', 'a parameter is not supported'],
  ['redis://h?password=secret#', 'Percent-encode'],
  ['redis://user:12?secret=@h', 'a parameter is not supported'],
  ['redis://user:12/secret@h', 'Percent-encode'],
  ['redis://h?password=a@secret&x', 'a parameter is not supported'],
  ['h:6379,password=secret,ssl=true', 'expected redis://'],
  ['h:6379,Password=a@secret', 'expected redis://'],
  ['redis+sentinel://:secret@h', 'expected redis://'],
])('rejects %j, and shows none of its password', (text, message) => {
  const parsed = parseRedisUrl(text);
  expect(parsed).toMatchObject({ ok: false, message: expect.stringContaining(message) as string });
  expect(JSON.stringify(parsed) + redactUrl(text)).not.toContain('secret');
});
