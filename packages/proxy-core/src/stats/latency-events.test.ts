import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import {
  forgetLatency,
  historyOfServers,
  type LatencyEvent,
  type LatencyEventName,
  latestOfServers,
  mergeLatency,
  noteLatency,
} from './latency-events.ts';

function noted(
  ...entries: readonly (readonly [name: LatencyEventName, atSeconds: number, ms: number])[]
): readonly LatencyEvent[] {
  return entries.reduce<readonly LatencyEvent[]>(
    (events, [name, atSeconds, ms]) => noteLatency(events, name, { atSeconds, ms }),
    [],
  );
}

test('the longest of a second is kept, in the order of time', () => {
  const events = noted(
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

test('160 samples are kept, and the longest of all times', () => {
  const [event] = noted(
    ...Array.from({ length: 200 }, (_, i) => ['command', i, i === 0 ? 99 : 1] as const),
  );
  expect(event?.samples).toHaveLength(160);
  expect(event?.samples[0]).toEqual({ atSeconds: 40, ms: 1 });
  expect(event?.worstMs).toBe(99);
});

test('events of several loops are one', () => {
  const merged = mergeLatency([
    ...noted(['event-loop', 1, 5], ['event-loop', 2, 8]),
    ...noted(['event-loop', 2, 3], ['event-loop', 3, 4], ['command', 3, 1]),
  ]);
  expect(merged.map(({ name }) => name)).toEqual(['command', 'event-loop']);
  expect(merged[1]?.samples.map(({ ms }) => ms)).toEqual([5, 8, 4]);
});

test('some events are forgotten, or all', () => {
  const events = noted(['command', 1, 5], ['event-loop', 1, 5]);
  const { kept, forgotten } = forgetLatency(events, ['event-loop', 'event-loop', 'nothing']);
  expect(kept.map(({ name }) => name)).toEqual(['command']);
  expect(forgotten.map(({ name }) => name)).toEqual(['event-loop']);
  expect(forgetLatency(events, null)).toEqual({ kept: [], forgotten: events });
});

test('events of servers follow, and are joined with those of the proxy', () => {
  const entry = (name: string, ...numbers: readonly number[]): string =>
    `*4\r\n$${name.length}\r\n${name}\r\n${numbers.map((number) => `:${number}\r\n`).join('')}`;
  const replies = [
    `*2\r\n${entry('fork', 3, 7, 9)}${entry('command', 1, 8, 8)}`,
    `*1\r\n${entry('fork', 4, 2, 2)}`,
    '*0\r\n',
    '-ERR no reply\r\n',
  ].map((reply) => Buffer.from(reply));
  const merged = mergeLatency([...noted(['command', 1, 5]), ...latestOfServers(replies)]);
  expect(merged.map(({ name, worstMs }) => [name, worstMs])).toEqual([
    ['command', 8],
    ['fork', 9],
  ]);
  expect(merged[1]?.samples.at(-1)).toEqual({ atSeconds: 4, ms: 2 });
  const history = [
    Buffer.from('*2\r\n*2\r\n:1\r\n:5\r\n*2\r\n:2\r\n:3\r\n'),
    Buffer.from('*0\r\n'),
  ];
  expect(historyOfServers('fork', history)).toEqual([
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
