import { describe, expect, it } from 'vitest';
import { checkHistory, type Operation } from './history.ts';

/**
 * Parses operations that run one after another, one per second. `A:x=1` appends x through node A at position 1,
 * `A:=1` reads length 1, `A:x=?` times out, and `A:x=MOVED` is redirected.
 */
function parse(text: string): Operation[] {
  return text.split(' ').map((word, index) => {
    const [node = '', value = '', reply = ''] = word.split(/[:=]/);
    const outcome = /^\d+$/.test(reply)
      ? { length: Number(reply) }
      : { length: null, error: `${reply} 0 B` };
    return {
      node,
      value: value || null,
      startedAt: index * 1000,
      endedAt: index * 1000 + 100,
      ...outcome,
    };
  });
}

function findKinds(
  history: string | Operation[],
  list: string,
  maxLossMs: number | null,
): string[] {
  const operations = typeof history === 'string' ? parse(history) : history;
  const { violations } = checkHistory(operations, list.split(''), maxLossMs);
  return [...new Set(violations.map(({ kind }) => kind))];
}

describe('accepts', () => {
  it.each([
    ['a failover and a failback', 'A:a=1 B:x=MOVED B:b=2 B:=2 A:c=3', 'abc'],
    ['timed-out writes, whether or not they were applied', 'A:a=? A:x=? B:b=2', 'ab'],
    ['a read of an unacknowledged write that survives', 'A:=0 A:a=1 A:b=? A:=2 B:=2', 'ab'],
  ])('%s', (_, history, list) => {
    expect(findKinds(history, list, null)).toEqual([]);
  });

  it.each([1000, Infinity])(
    'a read that is taken back if %d ms of writes may be lost',
    (maxLossMs) => {
      expect(findKinds('A:a=1 A:x=? A:=2 B:=1', 'a', maxLossMs)).toEqual([]);
    },
  );

  it('a slow read that overlaps a shorter one, and the write that it counts', () => {
    const history = parse('A:=1 A:=0 A:a=1').map((operation, index) =>
      index === 0 ? { ...operation, endedAt: 9000 } : operation,
    );
    expect(findKinds(history, 'a', null)).toEqual([]);
  });

  it('replies that overlap a write in time', () => {
    const history = parse('A:=0 A:a=1 B:b=2').map((operation) => ({ ...operation, endedAt: 9000 }));
    expect(findKinds(history.toReversed(), 'ab', null)).toEqual([]);
  });

  it('an asynchronous failover that loses writes within the limit, and measures the loss', () => {
    const history = parse('A:a=1 A:x=2 A:y=3 B:=1 B:b=2 B:c=3 A:d=4');
    const report = checkHistory(history, ['a', 'b', 'c', 'd'], 1000);
    expect(report).toEqual({
      acknowledged: 6,
      lost: 2,
      lossMs: 900,
      masterChanges: 2,
      violations: [],
    });
  });

  it('a write that the new master holds while the old one still serves', () => {
    const history = parse('A:a=1 B:b=2 A:x=2 B:c=3').map((operation) =>
      operation.value === 'b' ? { ...operation, endedAt: 2500 } : operation,
    );
    expect(findKinds(history, 'abc', 1000)).toEqual([]);
  });

  it('two short losses on one node that are far apart', () => {
    expect(findKinds('A:x=1 B:a=1 B:b=2 B:c=3 A:y=4 C:d=4', 'abcd', 1000)).toEqual([]);
  });
});

describe('rejects', () => {
  it.each([
    ['any lost write without a limit', 'A:a=1 A:x=2 B:b=2', 'ab', null, 'lost-write'],
    ['an empty list', 'A:x=1', '', null, 'lost-write'],
    ['a loss beyond the limit', 'A:x=1 A:y=2 A:z=3 B:a=1', 'a', 1000, 'lost-write'],
    ['a long loss with a timeout in it', 'A:x=1 A:y=? A:z=3 B:a=1', 'a', 1000, 'lost-write'],
    ['colliding positions', 'A:a=1 B:b=2 A:x=2', 'ab', 9000, 'split-brain'],
    ['positions that go backwards', 'A:a=1 B:b=2 B:c=3 A:x=2', 'abc', 9000, 'split-brain'],
    ['a deposed master that is ahead', 'A:x=1 A:y=2 B:a=1 A:z=3', 'a', 9000, 'split-brain'],
    ['a second master whose writes are discarded', 'A:a=1 B:x=2 A:b=2', 'ab', 9000, 'split-brain'],
    ['a read from a deposed master', 'A:a=1 B:b=2 A:=1', 'ab', 9000, 'stale-read'],
    ['a read that the final list does not explain', 'A:a=1 A:x=? A:=2', 'a', null, 'dirty-read'],
    ['a read that a later one contradicts', 'A:x=? B:a=? A:=1 B:=0 B:=1', 'a', null, 'dirty-read'],
    ['a read of a position that is written later', 'A:x=? A:=1 B:a=1', 'a', null, 'dirty-read'],
    ['the same if that write times out', 'A:x=? A:=1 B:a=?', 'a', null, 'dirty-read'],
    ['a duplicate', 'A:a=?', 'aa', null, 'corrupt-list'],
    ['a redirected write that was applied', 'A:a=MOVED', 'a', null, 'corrupt-list'],
    ['a value that no client wrote', 'A:a=1', 'ax', null, 'corrupt-list'],
    ['reordered writes', 'A:a=1 A:b=2', 'ba', null, 'corrupt-list'],
  ])('%s', (_, history, list, maxLossMs, kind) => {
    expect(findKinds(history, list, maxLossMs)).toEqual([kind]);
  });
});
