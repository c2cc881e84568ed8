import { describe, expect, it } from 'vitest';
import {
  INCOMPLETE,
  MALFORMED,
  ReplyStream,
  RespProtocolError,
  scanReply,
  ValueDecoder,
} from '../src/index.ts';
import type { RespValue } from '../src/index.ts';
import { MALFORMED_REPLIES, REPLY_CASES } from './cases.ts';
import { expectSame } from './expect-same.ts';
import { generateSplits, followedBy, createRandom, runSeed } from './splits.ts';

const seed = runSeed();
console.log(`replies.smoke.test.ts: RESP_SEED=${seed}`);

/** Trailing input that must not affect the result: a second reply, or garbage. */
const TAILS = ['', '+x\r\n', '\r\n\r\n', '0123'];

/** Feeds the chunks and returns the length of the first reply, MALFORMED or INCOMPLETE. */
function streamEnd(chunks: readonly Uint8Array[], stream = new ReplyStream()): number {
  let taken = 0;
  for (const piece of chunks) {
    const end = stream.feed(piece, 0, piece.length);
    if (end === MALFORMED) return MALFORMED;
    taken += end;
    if (!stream.isActive && taken > 0) return taken;
  }
  return INCOMPLETE;
}

function decodeAll(chunks: readonly Uint8Array[]): RespValue[] {
  const decoder = new ValueDecoder();
  const values: RespValue[] = [];
  for (const piece of chunks) {
    decoder.push(piece);
    for (let value = decoder.next(); value !== undefined; value = decoder.next())
      values.push(value);
  }
  return values;
}

describe.each(REPLY_CASES)('reply: $name', ({ bytes, value }) => {
  it('has the same end in the scanner and the stream, whatever follows', () => {
    for (const tail of TAILS) {
      const buf = followedBy(bytes, tail);
      expect(scanReply(buf, 0, buf.length)).toBe(bytes.length);
      expect(scanReply(buf, 0, bytes.length)).toBe(bytes.length);
      expect(streamEnd([buf])).toBe(bytes.length);
    }
  });

  it('is found at a non-zero offset', () => {
    const buf = Buffer.concat([Buffer.from('$1\r\n'), bytes, Buffer.from('$1\r\n')]);
    expect(scanReply(buf, 4, buf.length)).toBe(4 + bytes.length);
    expect(new ReplyStream().feed(buf, 4, buf.length)).toBe(4 + bytes.length);
  });

  it('is INCOMPLETE when truncated', () => {
    for (let end = 0; end < bytes.length; end++) {
      expect(scanReply(bytes, 0, end)).toBe(INCOMPLETE);
      expect(streamEnd([bytes.subarray(0, end)])).toBe(INCOMPLETE);
    }
  });

  it('passes through the stream for every split and leaves it idle', () => {
    const random = createRandom(seed);
    const stream = new ReplyStream();
    for (const chunks of generateSplits(bytes, random)) {
      expect(stream.isActive).toBe(false);
      expect(streamEnd(chunks, stream)).toBe(bytes.length);
    }
  });

  it('decodes to its value for every split', () => {
    let cuts = 0;
    for (const chunks of generateSplits(bytes, createRandom(seed))) {
      expectSame(decodeAll(chunks), [value]);
      cuts++;
    }
    expect(cuts).toBeGreaterThan(bytes.length);
  });

  it('decodes twice when sent twice, for every split', () => {
    const twice = Buffer.concat([bytes, bytes]);
    for (let at = 0; at <= twice.length; at++) {
      const chunks = [twice.subarray(0, at), twice.subarray(at)];
      expectSame(decodeAll(chunks), [value, value]);
    }
    expect(decodeAll([twice])).toHaveLength(2);
  });
});

describe.each(MALFORMED_REPLIES)('malformed reply %j', (text, code) => {
  const bytes = Buffer.from(text, 'latin1');

  it('is rejected by the scanner and the stream at the same byte', () => {
    let isRejected = false;
    for (let end = 0; end <= bytes.length; end++) {
      const result = scanReply(bytes, 0, end);
      expect(result === INCOMPLETE || result === MALFORMED).toBe(true);
      expect(streamEnd([bytes.subarray(0, end)])).toBe(result);
      expect(streamEnd(Array.from(bytes.subarray(0, end), (byte) => Buffer.of(byte)))).toBe(result);
      // More input never makes a rejected reply valid.
      expect(isRejected && result !== MALFORMED).toBe(false);
      isRejected = result === MALFORMED;
    }
    expect(isRejected).toBe(true);
  });

  it('is rejected inside an aggregate and after an attribute', () => {
    for (const before of ['*2\r\n:1\r\n', '|1\r\n+a\r\n:1\r\n', '%1\r\n']) {
      const buf = Buffer.concat([Buffer.from(before), bytes]);
      expect(scanReply(buf, 0, buf.length)).toBe(MALFORMED);
      expect(streamEnd([buf])).toBe(MALFORMED);
    }
  });

  it(`makes the decoder throw ${code} permanently, for every split`, () => {
    for (const chunks of generateSplits(bytes, createRandom(seed))) {
      const decoder = new ValueDecoder();
      const feed = (): void => {
        for (const piece of chunks) {
          decoder.push(piece);
          while (decoder.next() !== undefined);
        }
      };
      expect(feed).toThrow(RespProtocolError);
      expect(() => decoder.next()).toThrow(expect.objectContaining({ code }));
      expect(() => decoder.push(Buffer.from('+OK\r\n'))).toThrow(expect.objectContaining({ code }));
    }
  });
});

it('one stream and one decoder handle all replies in sequence, for any split', () => {
  const all = Buffer.concat(REPLY_CASES.map(({ bytes }) => bytes));
  const random = createRandom(seed);
  expect(replyEnds([all])).toHaveLength(REPLY_CASES.length);
  for (let run = 0; run < 50; run++) {
    const chunks: Buffer[] = [];
    for (let at = 0; at < all.length;) {
      const next = Math.min(all.length, at + 1 + Math.floor(random() * 400));
      chunks.push(all.subarray(at, next));
      at = next;
    }
    expectSame(
      decodeAll(chunks),
      REPLY_CASES.map(({ value }) => value),
    );
    expectSame(replyEnds(chunks), replyEnds([all]));
  }
});

function replyEnds(chunks: readonly Buffer[]): number[] {
  const stream = new ReplyStream();
  const ends: number[] = [];
  let offset = 0;
  for (const piece of chunks) {
    for (let at = 0; at < piece.length;) {
      at = stream.feed(piece, at, piece.length);
      expect(at).toBeGreaterThan(0);
      if (!stream.isActive) ends.push(offset + at);
    }
    offset += piece.length;
  }
  return ends;
}
