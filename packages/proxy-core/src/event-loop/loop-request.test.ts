import { expect, test } from 'vitest';
import { formatClientList, EMPTY_RESPONSE, mergeResponses } from './loop-request.ts';

const lines = [3, 1, 2].map((id) => ({ id, line: `id=${id}` }));

test('lists clients by id, or in the requested order', () => {
  expect(formatClientList(lines, null)).toBe('id=1\nid=2\nid=3\n');
  expect(formatClientList(lines, [2, 9, 3, 2])).toBe('id=2\nid=3\nid=2\n');
  expect(formatClientList([], null)).toBe('');
});

test('merges the responses of several loops', () => {
  const body = new Uint8Array(3);
  const responses = [
    { ...EMPTY_RESPONSE, topics: ['a', 'b'], counts: [1, 0] },
    { ...EMPTY_RESPONSE, count: 2, includesCaller: true, lines },
    { ...EMPTY_RESPONSE, count: 1, body, topics: ['b', 'c'], counts: [2, 5] },
  ];
  expect(mergeResponses(responses)).toEqual({
    count: 3,
    includesCaller: true,
    lines,
    body,
    topics: ['a', 'b', 'c'],
    counts: [3, 5],
    slow: [],
    denied: [],
    traffic: [],
    sampledKeys: [],
    latency: [],
  });
});
