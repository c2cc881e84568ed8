import { encodeCommand, RequestScanner } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { PushFrames } from './push-frames.ts';
import { ReplyDemux, type ReplyReceiver } from './reply-demux.ts';
import { planResend } from './resend-rules.ts';

const COMMANDS = ['GET a', 'EVAL s 0', 'EVAL s 0', 'GET b'].map((line) =>
  encodeCommand(line.split(' ')),
);
const SUFFIX = ' script: f, on @user_script:1.\r\n';
const PUSH = '>1\r\n+p\r\n';

/** Sends `COMMANDS`, and records their replies. */
function send() {
  const demux = new ReplyDemux<null, ReplyReceiver<null>>();
  const replies = COMMANDS.map(() => '');
  for (const index of replies.keys()) {
    const onReplyBytes = (_: null, bytes: Buffer, start: number, end: number): void => {
      replies[index] += bytes.toString('latin1', start, end);
    };
    demux.queue.push({ onReplyBytes }, 1, false);
  }
  const commands = Buffer.concat(COMMANDS);
  const sent = demux.delimiters.insert(commands, 0, commands.length, 0) ?? commands;
  const scanner = new RequestScanner();
  scanner.scan(sent, Buffer.concat(COMMANDS.slice(0, 2)).length, sent.length);
  const secret = sent.toString('latin1', scanner.argStart[0], scanner.argEnd[0]);
  return { demux, replies, sent, delimiter: `-ERR unknown command '${secret}'\r\n` };
}

test.each([1, 2, 7, 50, 1000])('finds the delimiters in chunks of %i bytes', (size) => {
  const { demux, replies, delimiter } = send();
  const long = 'x'.repeat(300);
  const probe = `-ERR line\r\nbreak${SUFFIX}${delimiter}`;
  const stream = Buffer.from(
    `+a\r\n-${long}\r\n$99\r\n${SUFFIX}${delimiter}${probe}*1\r\n:1\r\n${delimiter}+b\r\n`,
  );
  for (let pos = 0; pos < stream.length; pos += size) {
    const chunk = stream.subarray(pos, pos + size);
    expect(demux.deliver(null, chunk, chunk.length)).toBe(true);
  }
  expect(replies).toEqual(['+a\r\n', `-${long}  $99  ${SUFFIX}`, '*1\r\n:1\r\n', '+b\r\n']);
});

test.each([
  { error: `-x${SUFFIX}${PUSH}`, isValid: true, expected: [PUSH] },
  { error: `-x\r\n>1\r\n+p${SUFFIX}`, isValid: false, expected: [] },
  { error: '-x\r\n>1\r\n$1000\r\n script: f, on =other:1.\r\n', isValid: false, expected: [] },
])('passes on real pushes only: $isValid', ({ error, isValid, expected }) => {
  const { demux, delimiter } = send();
  const pushes: string[] = [];
  demux.pushes = new PushFrames(1000, (frame) => pushes.push(frame.toString()));
  const stream = Buffer.from(`+a\r\n${error}${delimiter}`);
  expect(demux.deliver(null, stream, stream.length)).toBe(isValid);
  expect(pushes).toEqual(expected);
});

test('resends commands without their delimiters', () => {
  const batches = [{ bytes: send().sent, sentBytes: 0, lostAtMs: -1, wasSent: false }];
  const rules = {
    nowMs: 0,
    waitMs: 1,
    canRepeatReads: true,
    failedCount: 0,
    discovered: new Map(),
  };
  const runs = [{ sink: { owner: null }, count: COMMANDS.length }];
  const { again } = planResend(runs, { batches, repliedCount: 0 }, rules);
  expect(again.map(({ bytes }) => bytes)).toEqual(COMMANDS);
});
