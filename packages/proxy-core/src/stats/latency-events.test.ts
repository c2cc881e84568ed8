import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import {
  resetLatency,
  parseLatencyHistory,
  type LatencyEvent,
  type LatencyEventName,
  parseLatencyLatest,
  mergeLatency,
  recordLatency,
} from './latency-events.ts';

function recordSamples(
  ...entries: readonly (readonly [name: LatencyEventName, atSeconds: number, ms: number])[]
): readonly LatencyEvent[] {
  return entries.reduce<readonly LatencyEvent[]>(
    (events, [name, atSeconds, ms]) => recordLatency(events, name, { atSeconds, ms }),
    [],
  );
}

test('keeps the highest sample of each second, in chronological order', () => {
  const events = recordSamples(
    ['table-swap', 10, 7],
    ['command', 10, 5],
    ['command', 10, 9],
    ['command', 10, 6],
    ['command', 12, 3],
    ['command', 11, 4],
  );
  expect(events.map(({ name }) => name)).toEqual(['command', 'table-swap']);
  expect(events[0]).toEqual({
    name: 'command',
    worstMs: 9,
    samples: [
      { atSeconds: 10, ms: 9 },
      { atSeconds: 11, ms: 4 },
      { atSeconds: 12, ms: 3 },
    ],
  });
});

test('keeps 160 samples and the all-time maximum', () => {
  const [event] = recordSamples(
    ...Array.from({ length: 200 }, (_, i) => ['command', i, i === 0 ? 99 : 1] as const),
  );
  expect(event?.samples).toHaveLength(160);
  expect(event?.samples[0]).toEqual({ atSeconds: 40, ms: 1 });
  expect(event?.worstMs).toBe(99);
});

test('merges events from several loops', () => {
  const merged = mergeLatency([
    ...recordSamples(['event-loop', 1, 5], ['event-loop', 2, 8]),
    ...recordSamples(['event-loop', 2, 3], ['event-loop', 3, 4], ['command', 3, 1]),
  ]);
  expect(merged.map(({ name }) => name)).toEqual(['command', 'event-loop']);
  expect(merged[1]?.samples.map(({ ms }) => ms)).toEqual([5, 8, 4]);
});

test('resets the named events, or all of them', () => {
  const events = recordSamples(['command', 1, 5], ['event-loop', 1, 5]);
  const { kept, forgotten } = resetLatency(events, ['event-loop', 'event-loop', 'nothing']);
  expect(kept.map(({ name }) => name)).toEqual(['command']);
  expect(forgotten.map(({ name }) => name)).toEqual(['event-loop']);
  expect(resetLatency(events, null)).toEqual({ kept: [], forgotten: events });
});

test('lists server events after the proxy events and merges those with the same name', () => {
  const entry = (name: string, ...numbers: readonly number[]): string =>
    `*4\r\n$${name.length}\r\n${name}\r\n${numbers.map((number) => `:${number}\r\n`).join('')}`;
  const replies = [
    `*2\r\n${entry('fork', 3, 7, 9)}${entry('command', 1, 8, 8)}`,
    `*1\r\n${entry('fork', 4, 2, 2)}`,
    '*0\r\n',
    '-ERR no reply\r\n',
  ].map((reply) => Buffer.from(reply));
  const merged = mergeLatency([
    ...recordSamples(['command', 1, 5]),
    ...parseLatencyLatest(replies),
  ]);
  expect(merged.map(({ name, worstMs }) => [name, worstMs])).toEqual([
    ['command', 8],
    ['fork', 9],
  ]);
  expect(merged[1]?.samples.at(-1)).toEqual({ atSeconds: 4, ms: 2 });
  const history = [
    Buffer.from('*2\r\n*2\r\n:1\r\n:5\r\n*2\r\n:2\r\n:3\r\n'),
    Buffer.from('*0\r\n'),
  ];
  expect(parseLatencyHistory('fork', history)).toEqual([
    {
      name: 'fork',
      worstMs: 5,
      samples: [
        { atSeconds: 1, ms: 5 },
        { atSeconds: 2, ms: 3 },
      ],
    },
  ]);
});
