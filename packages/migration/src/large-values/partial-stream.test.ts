import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { expect, it } from 'vitest';
import { UNVERIFIED_CLAIMS_MAX, PartialStream } from './partial-stream.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';

it('restarts a stream when too many claims follow a deferred trim', () => {
  const stream = new PartialStream('key');
  // First reply: no groups. Second reply: a full page with the entry 1-1.
  for (const reply of ['*0 ', '*0 *0 *1 *2 +1-1 *0 ']) {
    stream.buildReads(1);
    stream.write(new ReplyReader(Buffer.from(reply.replaceAll(' ', '\r\n')), 0));
  }
  expect(stream.classifyWrite(COMMAND_ID.XTRIM, encodeFrame(['XTRIM', 'key', 'MAXLEN', '5']))).toBe(
    'skip',
  );
  const claim = encodeFrame(['XCLAIM', 'key', 'group', 'me', '0', '1-1', 'TIME', '1']);
  const actions = Array.from({ length: UNVERIFIED_CLAIMS_MAX + 1 }, () =>
    stream.classifyWrite(COMMAND_ID.XCLAIM, claim),
  );
  expect(actions.indexOf('recopy')).toBe(UNVERIFIED_CLAIMS_MAX);
});

it('does not copy a stream in parts if XINFO reports an unknown field', () => {
  const stream = new PartialStream('key');
  const results = ['*0 ', '*0 *2 +retention :5 *0 '].map((reply) => {
    stream.buildReads(1);
    return stream.write(new ReplyReader(Buffer.from(reply.replaceAll(' ', '\r\n')), 0));
  });
  expect(results[1]).toBe('XINFO reports the unknown field "retention"');
});
