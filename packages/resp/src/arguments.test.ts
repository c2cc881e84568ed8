import { expect, test } from 'vitest';
import { escapeBytes } from './escape-bytes.ts';
import * as resp from './index.ts';
import { openConnection, RedisControlClient } from './node/index.ts';

const untyped = (value?: unknown): never => value as never;

test('takes strings as bytes, and numbers as arguments', () => {
  expect(resp.decodeReply('$2\r\né\r\n')).toEqual(Buffer.from('é'));
  expect(escapeBytes('a\n')).toBe('a\\n');
  expect(resp.parseInfo(Buffer.from('a:1\r\n')).get('a')).toBe('1');
  expect(new resp.RespWriter().raw('+OK\r\n').take().toString()).toBe('+OK\r\n');
  expect(resp.encodeCommand(['X', -1.5, 2n])).toEqual(resp.encodeCommand(['X', '-1.5', '2']));
});

test.each(['+OK\r\n', '$1\r\na\r\n', '*1\r\n$1\r\na\r\n'])(
  'the scanners reject %j as a string or with bad offsets',
  (text) => {
    const [scanner, stream] = [new resp.RequestScanner(), new resp.ReplyStream()];
    const bytes = Buffer.from(text);
    for (const scan of [
      resp.scanReply,
      resp.splitInline,
      scanner.scan.bind(scanner),
      stream.feed.bind(stream),
    ]) {
      expect(() => scan(untyped(text), 0, text.length)).toThrow('buf: expected a Buffer');
      expect(() => scan(bytes, untyped(), untyped())).toThrow('pos: expected an integer');
      expect(() => scan(bytes, 0, untyped())).toThrow('end: expected an integer');
      expect(() => scan(bytes, 0, NaN)).toThrow('end: expected an integer');
    }
  },
);

test.each(['simple', 'bulk', 'raw', 'integer', 'bignumber', 'double', 'boolean'] as const)(
  'a writer stays intact after %s rejects a value',
  (method) => {
    const writer = new resp.RespWriter();
    for (const value of [undefined, null, {}])
      expect(() => writer[method](untyped(value))).toThrow(': expected ');
    expect(writer.length).toBe(0);
  },
);

test.each<[string, () => unknown]>([
  ['args: expected an array', () => resp.encodeCommand(untyped('PING'))],
  ['got undefined', () => resp.encodeCommand(['GET', untyped()])],
  ['got NaN', () => resp.encodeCommand(['GET', NaN])],
  ['args: expected strings', () => resp.encodeCommand(['X', untyped(Float32Array.of(1.5))])],
  ['value: expected', () => new resp.RespWriter().bulk(untyped(Float32Array.of(1.5)))],
  ['protocol: expected', () => resp.encodeReply(null, untyped('3'))],
  ['expected a RespValue', () => resp.getReplyText(untyped({ ok: true }))],
  ['stream: expected', () => resp.readCommands(untyped(Buffer.from('PING\r\n')))],
  ['unknown option', () => new resp.ValueDecoder(untyped({ bulkBytes: 1 }))],
  ['address: expected', () => openConnection(untyped(6379))],
  ['options: expected', () => new RedisControlClient(untyped('127.0.0.1:6379'))],
  ['address: expected a string', () => new RedisControlClient({ address: untyped() })],
  [
    'commandTimeoutMs: expected',
    () => new RedisControlClient({ address: 'a:1', commandTimeoutMs: NaN }),
  ],
])('throws "%s"', (message, call) => {
  expect(call).toThrow(message);
});
