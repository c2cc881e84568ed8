import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import {
  type CommandBatch,
  type OrderedSink,
  type ResendRules,
  planResend,
} from './resend-rules.ts';

const RULES: ResendRules = {
  nowMs: 1000,
  waitMs: 500,
  canRepeatReads: true,
  failedCount: 0,
  discovered: new Map(),
};
const client = (name: string): OrderedSink & { name: string } => ({ name, owner: null });
const [a, b] = [client('a'), client('b')];

/** Builds a batch in which the first `sent` commands were written completely and the next one partially. */
function createBatch(sent: number, ...commands: string[]): CommandBatch {
  const frames = commands.map((line) => encodeCommand(line.split(' ')));
  const completeBytes = Buffer.concat(frames.slice(0, sent)).length;
  const next = frames[sent];
  const sentBytes = completeBytes + (next === undefined ? 0 : next.length - 1);
  return { bytes: Buffer.concat(frames), sentBytes, lostAtMs: -1, wasSent: false };
}

function outcome(
  runs: readonly { sink: OrderedSink & { name: string }; count: number }[],
  batches: readonly CommandBatch[],
  rules: Partial<ResendRules> = {},
  repliedCount = 0,
): { failed: string[]; again: string[] } {
  const { failed, again } = planResend(runs, { batches, repliedCount }, { ...RULES, ...rules });
  return {
    failed: failed.map(
      ({ sink, count, wasNeverSent: isNever }) => `${sink.name}${count}${isNever ? '!' : ''}`,
    ),
    again: again.map(({ sink, bytes, wasSent }) => {
      const lines = bytes.toString().trimEnd().split('\r\n');
      const args = lines.filter((line) => !/^[*$]/.test(line));
      return `${sink.name}: ${args.join(' ')}${wasSent ? ' (sent)' : ''}`;
    }),
  };
}

test('resends incompletely written commands and reads, but not written writes', () => {
  const lost = createBatch(3, 'SET k 1', 'GET k', 'EXISTS k', 'SET k 2', 'GET k');
  expect(outcome([{ sink: a, count: 5 }], [lost])).toEqual({
    failed: ['a1'],
    again: ['a: GET k (sent)', 'a: EXISTS k (sent)', 'a: SET k 2', 'a: GET k'],
  });
});

test('does not resend a read that precedes a possibly executed write', () => {
  const lost = createBatch(4, 'GET k', 'SET k 1', 'GET k', 'GET k');
  const runs = [
    { sink: a, count: 2 },
    { sink: b, count: 1 },
    { sink: a, count: 1 },
  ];
  expect(outcome(runs, [lost])).toEqual({
    failed: ['a2'],
    again: ['b: GET k (sent)', 'a: GET k (sent)'],
  });
});

test('preserves the order of one owner across different sinks', () => {
  const part = { ...client('part'), owner: a };
  const lost = createBatch(2, 'GET k', 'MSET k 1', 'GET k');
  const runs = [
    { sink: a, count: 1 },
    { sink: part, count: 1 },
    { sink: a, count: 1 },
  ];
  expect(outcome(runs, [lost])).toEqual({ failed: ['a1', 'part1'], again: ['a: GET k'] });
});

test('treats a transaction as one unit that ends with EXEC', () => {
  const call = { ...client('exec'), owner: a, unitSize: 3 };
  const runs = [
    { sink: call, count: 1 },
    { sink: call, count: 1 },
    { sink: call, count: 1 },
  ];
  const commands = ['MULTI', 'GET k', 'EXEC'];
  // The server discards the queued commands when the connection closes.
  expect(outcome(runs, [createBatch(2, ...commands)])).toEqual({
    failed: [],
    again: ['exec: MULTI GET k EXEC'],
  });
  expect(outcome(runs, [createBatch(3, ...commands)])).toEqual({ failed: ['exec3'], again: [] });
  // The reply to MULTI has already arrived, so the transaction cannot be restarted.
  expect(outcome(runs.slice(1), [createBatch(2, ...commands)], {}, 1)).toEqual({
    failed: ['exec2!'],
    again: [],
  });
});

test('skips completed commands and fails those that were not retained', () => {
  const lost = createBatch(2, 'GET x', 'GET k', 'SET k 1');
  expect(outcome([{ sink: a, count: 2 }], [lost], {}, 1).again).toEqual([
    'a: GET k (sent)',
    'a: SET k 1',
  ]);
  expect(outcome([{ sink: a, count: 5 }], [lost], {}, -2)).toEqual({
    failed: ['a2'],
    again: ['a: GET x (sent)', 'a: GET k (sent)', 'a: SET k 1'],
  });
});

test('does not resend reads after a timeout, after waitMs, or after a partial reply', () => {
  const lost = createBatch(2, 'GET k', 'GET l', 'SET k 1');
  const runs = [{ sink: a, count: 3 }];
  expect(outcome(runs, [lost], { canRepeatReads: false })).toEqual({
    failed: ['a2'],
    again: ['a: SET k 1'],
  });
  expect(outcome(runs, [{ ...lost, lostAtMs: 499 }]).failed).toEqual(['a2']);
  expect(outcome(runs, [{ ...lost, lostAtMs: 501 }]).failed).toEqual([]);
  expect(outcome(runs, [lost], { failedCount: 1 })).toEqual({
    failed: ['a1'],
    again: ['a: GET l (sent)', 'a: SET k 1'],
  });
});

test('resends nothing when waitMs is 0 and marks unsent commands as never executed', () => {
  const lost = createBatch(1, 'GET k', 'SET k 1');
  expect(outcome([{ sink: a, count: 2 }], [lost], { waitMs: 0 })).toEqual({
    failed: ['a1', 'a1!'],
    again: [],
  });
});

test('treats only read-only script commands as reads', () => {
  const script = 'EVAL return 1 k';
  const lost = createBatch(2, script, script.replace('EVAL', 'EVAL_RO'));
  expect(outcome([{ sink: a, count: 2 }], [lost])).toMatchObject({ failed: ['a1'] });
  expect(outcome([{ sink: a, count: 2 }], [lost]).again).toHaveLength(1);
});
