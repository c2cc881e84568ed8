import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { SlowCallers } from './slow-callers.ts';

function setUp() {
  const callers = new SlowCallers();
  return {
    wait: (user: string, line: string, waitedMs: number, keyPrefix = ''): void => {
      const session = { name: '', keyPrefix, principal: { user } };
      callers.record(
        { peer: 'h:1', isClosed: false, session },
        Buffer.concat(line.split('; ').map((command) => encodeCommand(command.split(' ')))),
        0,
        waitedMs,
      );
    },
    callers,
    find: (line: string, ms: number): string[] =>
      callers
        .find([
          {
            id: 1,
            second: 0,
            durationUs: 1000 * ms,
            args: line.split(' '),
            client: '',
            clientName: '',
            user: '',
          },
        ])
        .map(({ user, args }) => `${user}: ${args.join(' ')}`),
  };
}

test('does not blame other tenants, other arguments, or clients that were queued behind the command', () => {
  const { wait, find } = setUp();
  wait('queued', 'LRANGE k 0 -1', 199, 'a:');
  wait('head', 'LRANGE k 0 0', 200, 'a:');
  wait('b', 'LRANGE k 0 -1', 200, 'b:');
  wait('default', 'LRANGE k 0 -1', 200);
  wait('a', 'LRANGE k 0 -1', 210, 'a:');
  expect(find('LRANGE a:k 0 -1', 200)).toEqual(['a: LRANGE k 0 -1']);
  expect(find('LRANGE c:k 0 -1', 200)).toEqual([]);
});

test('evicts old waits, but not long ones for short ones', () => {
  const { wait, find } = setUp();
  wait('a', 'DEL x big', 500);
  for (let i = 0; i < 3000; i++) wait('b', `DEL k${i}`, 10);
  expect(find('DEL k0', 10)).toEqual([]);
  expect(find('DEL big', 490)).toEqual(['a: DEL x big']);
});

test('finds the caller of a part of MSETEX, which has another number of keys', () => {
  const { wait, find } = setUp();
  wait('a', 'MSETEX 2 x v big w', 10);
  expect(find('MSETEX 1 big w', 10)).toEqual(['a: MSETEX 2 x v big w']);
});

test('reveals neither a password nor unknown keys through invented entries', () => {
  const { wait, find } = setUp();
  wait('a', 'AUTH hunter2; EVAL return 1 k; MSET private value', 10);
  const guess = (text: string) => find(`EVALSHA ${'0'.repeat(40)} 1 ${text} k`, 10);
  expect(guess('k')).toEqual(['a: EVAL return 1 k']);
  expect([guess('hun'), guess('er2'), find('MSET MSET', 10)]).toEqual([[], [], []]);
});

test('spends no more of its budget on a correct password than on a wrong one', () => {
  const { wait, callers } = setUp();
  wait('a', `AUTH shop hunter2; ${'PING; '.repeat(100)}DEL known`, 10);
  const entry = { id: 1, second: 0, durationUs: 1, client: '', clientName: '', user: '' };
  const countFound = (guess: string): number => {
    const guesses = Array.from({ length: 100 }, () => ({ ...entry, args: ['x', guess] }));
    return callers.find([...guesses, { ...entry, args: ['DEL', 'known'] }]).length;
  };
  expect(['wrong', 'hunter2'].map(countFound)).toEqual([1, 1]);
});
