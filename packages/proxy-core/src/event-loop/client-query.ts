// The wire format of UMCTL CLIENTS, with which one proxy queries the clients of another.
import { getReplyItems, type RespValue, RespWriter } from '@undermoon/resp';
import {
  type ClientFilter,
  formatClientFilter,
  parseClientFilter,
} from '../session/client-filter.ts';
import type { ClientLine, LoopRequest, LoopResponse } from './loop-request.ts';
import type { TopicKind } from '../session/subscriptions.ts';
import { decodeValue } from '../protocol/decode-value.ts';

/** The event loop requests that concern other clients. */
export type ClientQueryKind =
  | 'list'
  | 'kill'
  | 'unblock'
  | 'pause'
  | 'unpause'
  | 'topics'
  | 'subscribers'
  | 'flush';
export type ClientQuery<Kind extends ClientQueryKind = ClientQueryKind> = LoopRequest<Kind>;

/** For each kind of query, encodes the arguments that follow its name. */
const ARGUMENTS: { [Kind in ClientQueryKind]: (query: ClientQuery<Kind>) => readonly string[] } = {
  list: ({ filter }) => formatFilter(filter),
  kill: ({ filter }) => formatFilter(filter),
  unblock: ({ client, reason }) => [String(client), reason],
  pause: ({ forMs, isForAll }) => [String(forMs), isForAll ? 'ALL' : 'WRITE'],
  unpause: () => [],
  topics: ({ of, pattern }) => (pattern === null ? [of] : [of, pattern]),
  subscribers: ({ of, names }) => [of, ...names],
  flush: ({ proxies }) => proxies,
};

/** The four elements of every reply. Those that a query does not use are empty. */
interface WireResult {
  readonly count: number;
  readonly counts: readonly number[];
  readonly topics: readonly string[];
  readonly lines: readonly ClientLine[];
}

interface ResultCodec<Response> {
  readonly toWire: (response: Response) => Partial<WireResult>;
  readonly fromWire: (result: WireResult) => Response;
}

/** For each kind of query, converts its response to and from the common reply format. */
const RESULTS: { [Kind in ClientQueryKind]: ResultCodec<LoopResponse<Kind>> } = {
  list: { toWire: (lines) => ({ lines }), fromWire: ({ lines }) => lines },
  kill: { toWire: (killed) => killed, fromWire: ({ count }) => ({ count, includesCaller: false }) },
  unblock: { toWire: (count) => ({ count }), fromWire: ({ count }) => count },
  pause: { toWire: () => ({}), fromWire: () => undefined },
  unpause: { toWire: () => ({}), fromWire: () => undefined },
  topics: { toWire: (topics) => ({ topics }), fromWire: ({ topics }) => topics },
  subscribers: { toWire: (counts) => ({ counts }), fromWire: ({ counts }) => counts },
  flush: { toWire: () => ({}), fromWire: () => undefined },
};

/** The caller's id in a query from another proxy. It matches no client, because ids start at 1. */
const NO_CLIENT = 0;

/** Returns the arguments that follow UMCTL CLIENTS. */
export function encodeClientQuery<Kind extends ClientQueryKind>(
  query: ClientQuery<Kind>,
): readonly Buffer[] {
  return [query.kind.toUpperCase(), ...ARGUMENTS[query.kind](query)].map(encodeLatin1);
}

/** Parses the arguments that follow UMCTL CLIENTS, one character per byte. Returns `null` if they are invalid. */
export function parseClientQuery([name = '', ...args]: readonly string[]): ClientQuery | null {
  // CLIENT LIST, KILL and UNBLOCK reach only standalone clients, which see all proxies as one server. Pub/Sub queries
  // cover every port (`port: null`).
  const [first = '', ...rest] = args;
  switch (name.toLowerCase()) {
    case 'list': {
      // `TENANT <key prefix>` limits the list to that tenant. `skipsInternal` hides the cluster's own connections.
      const tenant = first === 'TENANT' ? (rest[0] ?? '') : null;
      const filter = parseClientFilter('list', tenant === null ? args : args.slice(2));
      if (!filter.ok) return null;
      return {
        kind: 'list',
        filter: { ...filter.value, tenant, port: 'standalone', skipsInternal: true },
      };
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
    case 'flush':
      return { kind: 'flush', proxies: args };
    default:
      return null;
  }
}

/** Encodes the reply to UMCTL CLIENTS: a count, a list of counts, a list of topics, and lines of CLIENT LIST. */
export function encodeClientResult<Kind extends ClientQueryKind>(
  kind: Kind,
  response: LoopResponse<Kind>,
): Buffer {
  const { count = 0, counts = [], topics = [], lines = [] } = RESULTS[kind].toWire(response);
  const writer = new RespWriter().array(4).integer(count).array(counts.length);
  for (const value of counts) writer.integer(value);
  writer.array(topics.length);
  for (const topic of topics) writer.bulk(encodeLatin1(topic));
  writer.array(lines.length);
  for (const { line } of lines) writer.bulk(line);
  return writer.take();
}

/** Parses one complete reply to UMCTL CLIENTS. Returns `null` if it has another shape. */
export function parseClientResult<Kind extends ClientQueryKind>(
  kind: Kind,
  reply: Buffer,
): LoopResponse<Kind> | null {
  const value = decodeValue(reply);
  const [count, ...lists] = getReplyItems(value);
  const [counts, topics, lines] = lists.map(parseStrings);
  if (count?.type !== 'integer' || !counts || !topics || !lines) return null;
  return RESULTS[kind].fromWire({
    count: Number(count.value),
    counts: counts.map(Number),
    topics,
    lines: lines.map((line) => ({ id: Number(/^id=(\d+)/.exec(line)?.[1]), line })),
  });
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
