import type { TimelineEvent } from '@undermoon/broker-api/client';
import { expect, it, onTestFinished, vi } from 'vitest';

import { EventPrinter, type EventPrinterOptions } from './event-printer.ts';

const [CREATED, DOWN, FAILOVER, IN_SYNC] = [
  { kind: 'cluster-created', proxy: null },
  { kind: 'proxy-down', severity: 'warning' as const },
  { kind: 'failover', master: 'h:2', replica: 'g:2', shard: 1 },
  { kind: 'replica-in-sync', shard: 1 },
].map((fields, id): TimelineEvent => {
  const common = { cluster: 'demo', proxy: 'h:1', host: 'h', actor: null, epoch: 0 };
  return { id, time: id * 1000, severity: 'info', message: fields.kind, ...common, ...fields };
}) as [TimelineEvent, TimelineEvent, TimelineEvent, TimelineEvent];

const INCIDENT =
  '1970-01-01T00:00:01Z  critical  Incident, resolved after 1 s: Master h:2 on host h failed. Shard 1 of demo could not be read or written for at least 1 s. Failed over shard 1 to g:2.';

function print(
  options: Partial<EventPrinterOptions>,
  past: TimelineEvent[],
  ...pages: TimelineEvent[][]
): string[] {
  const write = vi.spyOn(process.stdout, 'write').mockClear().mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const defaults = {
    since: null,
    cluster: null,
    limit: 50,
    isJson: false,
    isRaw: false,
    isExpanded: false,
  };
  const printer = new EventPrinter({ ...defaults, ...options });
  printer.printPast(past);
  for (const page of pages) printer.printNew(page);
  return write.mock.calls.map(([text]) => String(text).trimEnd());
}

it('prints an incident as one line, with all its events on request', () => {
  const events = [CREATED, DOWN, FAILOVER, IN_SYNC];
  expect(print({ since: 2500 }, events)).toEqual([INCIDENT]);
  expect(print({ cluster: 'other' }, events)).toEqual([]);
  expect(print({ limit: 1, isExpanded: true }, events)).toHaveLength(4);
  expect(print({ isRaw: true }, events)).toHaveLength(4);
  expect(print({ isJson: true }, events).map((line): unknown => JSON.parse(line))).toMatchObject([
    CREATED,
    { kind: 'incident', hosts: ['h'], events: events.slice(1) },
  ]);
});

it('prints an incident again only when its line changes', () => {
  expect(print({}, [], [DOWN], [FAILOVER], [IN_SYNC])).toEqual([
    expect.stringContaining('Incident, ongoing: Proxy h:1 on host h was reported as down.'),
    INCIDENT,
  ]);
});
