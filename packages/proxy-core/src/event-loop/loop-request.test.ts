import { expect, test } from 'vitest';
import { formatClientList, mergeResponses } from './loop-request.ts';

const lines = [3, 1, 2].map((id) => ({ id, line: `id=${id}` }));

test('lists clients by id, or in the requested order', () => {
  expect(formatClientList(lines, null)).toBe('id=1\nid=2\nid=3\n');
  expect(formatClientList(lines, [2, 9, 3, 2])).toBe('id=2\nid=3\nid=2\n');
  expect(formatClientList([], null)).toBe('');
});

test('merges the responses of several loops', () => {
  const body = new Uint8Array(3);
  expect(mergeResponses('list', [lines.slice(0, 1), lines.slice(1)])).toEqual(lines);
  expect(mergeResponses('script-body', [null, body])).toBe(body);
  expect(mergeResponses('invalidate', [false, true])).toBe(true);
  expect(mergeResponses('topics', [['a', 'b'], [], ['b', 'c']])).toEqual(['a', 'b', 'c']);
  expect(mergeResponses('subscribers', [[1, 0], [], [2, 5]])).toEqual([3, 5]);
  const killed = [
    { count: 2, includesCaller: true },
    { count: 1, includesCaller: false },
  ];
  expect(mergeResponses('kill', killed)).toEqual({ count: 3, includesCaller: true });
});
