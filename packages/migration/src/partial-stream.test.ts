import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { expect, it } from 'vitest';
import { DOUBTS_MAX, PartialStream } from './partial-stream.ts';
import { frameOf } from './restated-writes.ts';
import { Replies } from './whole-replies.ts';

it('gives a stream up when too many claims have come behind a trim that waits', () => {
  const stream = new PartialStream('key');
  // There are no groups; then there is a full page with the entry 1-1.
  for (const answer of ['*0 ', '*0 *0 *1 *2 +1-1 *0 ']) {
    stream.questions(1);
    stream.write(new Replies(Buffer.from(answer.replaceAll(' ', '\r\n')), 0));
  }
  expect(stream.judge(COMMAND_ID.XTRIM, frameOf(['XTRIM', 'key', 'MAXLEN', '5']))).toBe('skip');
  const claim = frameOf(['XCLAIM', 'key', 'group', 'me', '0', '1-1', 'TIME', '1']);
  const verdicts = Array.from({ length: DOUBTS_MAX + 1 }, () =>
    stream.judge(COMMAND_ID.XCLAIM, claim),
  );
  expect(verdicts.indexOf('unclear')).toBe(DOUBTS_MAX);
});

it('does not copy a stream in parts if XINFO reports an unknown field', () => {
  const stream = new PartialStream('key');
  const results = ['*0 ', '*0 *2 +retention :5 *0 '].map((reply) => {
    stream.questions(1);
    return stream.write(new Replies(Buffer.from(reply.replaceAll(' ', '\r\n')), 0));
  });
  expect(results[1]).toBe('XINFO reports the unknown field "retention"');
});
