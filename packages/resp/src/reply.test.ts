import { expect, it } from 'vitest';
import { decodeReply, encodeReply } from './reply.ts';
import type { Reply } from './reply.ts';

const bulk = Buffer.from('a');

it.each<[Reply, string, string]>([
  [bulk, '$1\r\na\r\n', '$1\r\na\r\n'],
  [{ simple: 'OK' }, '+OK\r\n', '+OK\r\n'],
  [-7, ':-7\r\n', ':-7\r\n'],
  [1.5, '$3\r\n1.5\r\n', ',1.5\r\n'],
  [2n ** 63n - 1n, ':9223372036854775807\r\n', ':9223372036854775807\r\n'],
  [2n ** 63n, '$19\r\n9223372036854775808\r\n', '(9223372036854775808\r\n'],
  [true, ':1\r\n', '#t\r\n'],
  [null, '$-1\r\n', '_\r\n'],
  [new Error('NOPERM no'), '-NOPERM no\r\n', '-NOPERM no\r\n'],
  [[1, [null]], '*2\r\n:1\r\n*1\r\n$-1\r\n', '*2\r\n:1\r\n*1\r\n_\r\n'],
  [new Set([1]), '*1\r\n:1\r\n', '~1\r\n:1\r\n'],
  [new Map([[bulk, 1]]), '*2\r\n$1\r\na\r\n:1\r\n', '%1\r\n$1\r\na\r\n:1\r\n'],
])('encodes and decodes %o', (reply, resp2, resp3) => {
  expect(encodeReply(reply).toString()).toBe(resp2);
  expect(encodeReply(reply, 3).toString()).toBe(resp3);
  expect(decodeReply(Buffer.from(resp3))).toEqual(reply);
});

it('adds a missing error code and prevents reply injection', () => {
  expect(encodeReply(new Error('No\r\n+OK')).toString()).toBe('-ERR No  +OK\r\n');
  expect(encodeReply({ simple: 'a\r\n+OK' }).toString()).toBe('+a  +OK\r\n');
});

it.each([[undefined], [{ a: 1 }], [[() => 1]]])('rejects %o', (value) => {
  expect(() => void Reflect.apply(encodeReply, null, [value])).toThrow(/^Cannot encode a value/);
});

it.each(['', '*2\r\n:1\r\n', ':1\r\n:2\r\n'])('does not decode %j as one reply', (text) => {
  expect(() => decodeReply(Buffer.from(text))).toThrow('exactly one complete reply');
});
