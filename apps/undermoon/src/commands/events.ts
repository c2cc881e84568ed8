import { setTimeout as delay } from 'node:timers/promises';
import { toClusterName } from '@undermoon/admin/internal';

import {
  BrokerClientError,
  type BrokerClient,
  type TimelineEvent,
  type TimelineQuery,
} from '@undermoon/broker-api/client';
import { isBrokerUnavailable, TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';

import { readInteger, type Command, type Invocation } from '../command-line.ts';
import { EventPrinter } from '../output/event-printer.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readTime } from '../time-flags.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';

const DEFAULT_LIMIT = 50;
const AUDIT_LIMIT_MAX = 1000;
const WAIT_MS = 10_000;
const RETRY_MS = 500;

const FILTER_FLAGS = [
  {
    name: 'since',
    value: 'time',
    doc: 'Start at a duration ago (30m, 12h, 7d) or an ISO 8601 time',
  },
  { name: 'cluster', value: 'name', doc: 'Show only the events of this cluster' },
];

/** `undermoon events`. */
export const EVENTS_COMMAND: Command = {
  name: 'events',
  args: [],
  summary: 'Show incidents, failovers and other changes, and who made them.',
  details: `Prints the newest events of the broker's timeline, oldest first, with times in UTC.\nThe events of one cause are folded into an incident, with its effect and its resolution.\nThe broker keeps up to ${TIMELINE_EVENTS_MAX} events.`,
  flags: [
    { name: 'follow', short: 'f', doc: 'Keep printing new events, also across broker restarts' },
    { name: 'expand', doc: 'List the events of each incident under it' },
    { name: 'raw', doc: 'Print single events only, without incidents' },
    ...FILTER_FLAGS,
    {
      name: 'limit',
      value: 'number',
      doc: `Number of past entries (default: ${DEFAULT_LIMIT}, or all with --since)`,
    },
    ...BROKER_FLAGS,
  ],
  examples: ['undermoon events --since 12h', 'undermoon events --follow --cluster demo --json'],
  run: (invocation) => {
    const query = readQuery(invocation, TIMELINE_EVENTS_MAX);
    return runWithBroker(invocation, (call) => showEvents(call, query));
  },
};

/** `undermoon audit`. */
export const AUDIT_COMMAND: Command = {
  name: 'audit',
  args: [],
  summary: "Show the broker's audit log, including reads and denied requests.",
  details: 'Prints the newest entries first. --json adds the address of the caller and the epochs.',
  flags: [
    ...FILTER_FLAGS,
    { name: 'proxy', value: 'address', doc: 'Show only the entries of this proxy' },
    {
      name: 'command',
      value: 'name',
      doc: 'Show only this operation, such as create-cluster, read or denied',
    },
    { name: 'outcome', value: 'code', doc: 'Show only this outcome: ok, or an error code' },
    {
      name: 'limit',
      value: 'number',
      doc: `Number of entries (default: ${DEFAULT_LIMIT}, or ${AUDIT_LIMIT_MAX} with --since)`,
    },
    { name: 'before', value: 'id', doc: 'Show the entries before this one' },
    ...BROKER_FLAGS,
  ],
  examples: ['undermoon audit --cluster demo --since 12h'],
  run: (invocation) => runWithBroker(invocation, showAudit),
};

async function showAudit({ broker, invocation }: Call): Promise<void> {
  const query = {
    ...readQuery(invocation, AUDIT_LIMIT_MAX),
    before: readInteger(invocation, 'before', { min: 1, max: 999_999_999, otherwise: 0 }) || null,
    proxy: invocation.text('proxy'),
    command: invocation.text('command'),
    outcome: invocation.text('outcome'),
  };
  const { entries } = await broker.call('audit', { query });
  if (invocation.has('json')) return entries.forEach(printJson);
  const rows = entries.map(({ id, time, actor, outcome, command, cluster, proxy, detail }) => {
    const change = [command, cluster, proxy, detail].filter((part) => part !== null).join(' ');
    return [`${id}`, new Date(time).toISOString(), actor ?? '-', outcome, change];
  });
  printText(formatTable(['ID', 'TIME', 'ACTOR', 'OUTCOME', 'COMMAND'], rows));
}

function readQuery(
  invocation: Invocation,
  max: number,
): { since: number | null; cluster: string | null; limit: number } {
  const since = readTime(invocation, 'since') ?? null;
  const cluster = invocation.text('cluster');
  const otherwise = since === null ? DEFAULT_LIMIT : max;
  return {
    since,
    cluster: cluster === null ? null : toClusterName(cluster, '--cluster'),
    limit: readInteger(invocation, 'limit', { min: 1, max, otherwise }),
  };
}

async function showEvents(
  { broker, invocation }: Call,
  query: ReturnType<typeof readQuery>,
): Promise<void> {
  const isJson = invocation.has('json');
  const isRaw = invocation.has('raw');
  const printer = new EventPrinter({
    ...query,
    isJson,
    isRaw,
    isExpanded: invocation.has('expand'),
  });
  // An incident needs its earlier events too, and those that belong to no cluster.
  const source = isRaw ? query : { limit: TIMELINE_EVENTS_MAX };
  const { events, cursor } = await broker.events(source);
  if (!invocation.has('follow')) {
    if (printer.printPast(events) === 0 && !isJson) printText('no events');
    return;
  }
  await withStopSignals(async ({ signal }) => {
    // A closed pipe is noticed only when the next event is written.
    const closed = new AbortController();
    process.stdout.once('error', () => closed.abort());
    printer.printPast(events);
    const stop = AbortSignal.any([signal, closed.signal]);
    const next = { ...source, cursor, limit: TIMELINE_EVENTS_MAX };
    await followEvents(broker, next, (page) => printer.printNew(page), stop);
  });
}

async function followEvents(
  broker: BrokerClient,
  query: TimelineQuery,
  onEvents: (events: readonly TimelineEvent[]) => void,
  signal: AbortSignal,
): Promise<void> {
  let { cursor } = query;
  let isConnected = true;
  while (!signal.aborted) {
    try {
      const page = await broker.events({
        ...query,
        cursor,
        waitMs: isConnected ? WAIT_MS : 0,
        signal,
      });
      if (!isConnected) process.stderr.write('reconnected to the broker\n');
      if (page.isReset)
        process.stderr.write('lost the position in the timeline; events may repeat\n');
      isConnected = true;
      cursor = page.cursor;
      if (page.events.length > 0) onEvents(page.events);
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof BrokerClientError) || !isTransient(error)) throw error;
      if (isConnected) process.stderr.write(`lost the broker (${error.code}); reconnecting\n`);
      isConnected = false;
      await delay(RETRY_MS, undefined, { signal }).catch(() => undefined);
    }
  }
}

// A load balancer in front of a restarting broker responds with a 5xx status of its own.
function isTransient(error: BrokerClientError): boolean {
  return isBrokerUnavailable(error) || (error.status ?? 0) >= 500;
}
