// The wire format of UMCTL CLIENTS, with which one proxy queries the clients of another: see docs/reference/protocols.md.
import { RespWriter, type RespValue, ValueDecoder } from '@undermoon/resp';
import {
  type ClientFilter,
  formatClientFilter,
  parseClientFilter,
} from '../session/client-filter.ts';
import { EMPTY_RESPONSE, type LoopResponse, type LoopRequest } from './loop-request.ts';
import type { TopicKind } from '../session/subscriptions.ts';

/** The event loop requests that concern other clients. */
export type ClientQuery = Extract<
  LoopRequest,
  {
    kind:
      | 'list'
      | 'kill'
      | 'unblock'
      | 'pause'
      | 'unpause'
      | 'topics'
      | 'subscribers'
      | 'receivers';
  }
>;

/** Client ids start at 1. */
const NO_CLIENT = 0;

/** Returns the arguments that follow UMCTL CLIENTS. */
export function encodeClientQuery(query: ClientQuery): readonly Buffer[] {
  return [query.kind.toUpperCase(), ...formatArguments(query)].map(encodeLatin1);
}

/** Parses the arguments that follow UMCTL CLIENTS, one character per byte. Returns `null` if they are invalid. */
export function parseClientQuery([name = '', ...args]: readonly string[]): ClientQuery | null {
  const [first = '', ...rest] = args;
  switch (name.toLowerCase()) {
    case 'list': {
      const tenant = first === 'TENANT' ? (rest[0] ?? '') : null;
      const filter = parseClientFilter('list', tenant === null ? args : args.slice(2));
      if (!filter.ok) return null;
      return { kind: 'list', filter: { ...filter.value, tenant, port: 'standalone' } };
    }
    case 'kill': {
      const filter = parseClientFilter('kill', args);
      if (!filter.ok) return null;
      return { kind: 'kill', filter: { ...filter.value, port: 'standalone' }, callerId: NO_CLIENT };
    }
    case 'unblock': {
      const [reason] = rest;
      if (reason !== 'TIMEOUT' && reason !== 'ERROR') return null;
      return { kind: 'unblock', client: Number(first), reason, port: 'standalone' };
    }
    case 'pause':
      if (!/^\d+$/.test(first)) return null;
      return { kind: 'pause', forMs: Number(first), isForAll: rest[0] !== 'WRITE' };
    case 'unpause':
      return { kind: 'unpause' };
    case 'topics':
      if (!isTopicKind(first)) return null;
      return { kind: 'topics', of: first, pattern: rest[0] ?? null, port: null };
    case 'subscribers':
      return isTopicKind(first)
        ? { kind: 'subscribers', of: first, names: rest, port: null }
        : null;
    case 'receivers': {
      const count = Number(first);
      if (!/^\d+$/.test(first) || count > rest.length) return null;
      return {
        kind: 'receivers',
        channels: rest.slice(0, count),
        shardChannels: rest.slice(count),
      };
    }
    default:
      return null;
  }
}

/** Encodes the reply to UMCTL CLIENTS: a count, a list of counts, a list of topics, and lines of CLIENT LIST. */
export function encodeClientResult({ count, counts, topics, lines }: LoopResponse): Buffer {
  const writer = new RespWriter().array(4).integer(count).array(counts.length);
  for (const value of counts) writer.integer(value);
  writer.array(topics.length);
  for (const topic of topics) writer.bulk(encodeLatin1(topic));
  writer.array(lines.length);
  for (const { line } of lines) writer.bulk(line);
  return writer.take();
}

/** Parses one complete reply to UMCTL CLIENTS. Returns `null` if it has another shape. */
export function parseClientResult(reply: Buffer): LoopResponse | null {
  const decoder = new ValueDecoder();
  decoder.push(reply);
  const value = decoder.next();
  const [count, ...lists] = value?.type === 'array' ? value.items : [];
  const [counts, topics, lines] = lists.map(parseStrings);
  if (count?.type !== 'integer' || !counts || !topics || !lines) return null;
  return {
    ...EMPTY_RESPONSE,
    count: Number(count.value),
    counts: counts.map(Number),
    topics,
    lines: lines.map((line) => ({ id: Number(/^id=(\d+)/.exec(line)?.[1]), line })),
  };
}

function formatArguments(query: ClientQuery): readonly string[] {
  switch (query.kind) {
    case 'list':
    case 'kill':
      return formatFilter(query.filter);
    case 'unblock':
      return [String(query.client), query.reason];
    case 'pause':
      return [String(query.forMs), query.isForAll ? 'ALL' : 'WRITE'];
    case 'unpause':
      return [];
    case 'topics':
      return query.pattern === null ? [query.of] : [query.of, query.pattern];
    case 'subscribers':
      return [query.of, ...query.names];
    case 'receivers':
      return [String(query.channels.length), ...query.channels, ...query.shardChannels];
  }
}

function formatFilter(filter: ClientFilter): readonly string[] {
  const { tenant } = filter;
  return [...(tenant === null ? [] : ['TENANT', tenant]), ...formatClientFilter(filter)];
}

function parseStrings(value: RespValue): string[] | null {
  if (value.type !== 'array') return null;
  const strings = value.items.flatMap((item) => {
    if (item.type === 'bulk') return [item.value.toString('latin1')];
    return item.type === 'integer' ? [String(item.value)] : [];
  });
  return strings.length === value.items.length ? strings : null;
}

function isTopicKind(text: string): text is TopicKind {
  return text === 'channel' || text === 'pattern' || text === 'shard';
}

function encodeLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}
