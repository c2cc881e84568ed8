import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { sendTextCommand } from '../backend/reply-text.ts';
import type { ServerGate, ServerGates } from '../backend/server-gate.ts';
import {
  EMPTY_RESPONSE,
  type LiveSettings,
  type LoopResponse,
  type LoopRequest,
} from '../event-loop/loop-request.ts';
import type { LoopClients } from '../commands/local/client-directory.ts';
import { encodeInvalidation } from '../commands/tracking/invalidation.ts';
import type { AllLoops, Client, ProxyContext } from '../request/context.ts';
import { clearScriptCache, recordScriptLoaded } from '../commands/scripts/script-broadcast.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import { countMovableClients, moveClients } from './move-clients.ts';

/** Handles broadcast requests on one event loop. If the proxy has a single event loop, commands call it directly. */
export class LoopRequestHandler implements AllLoops {
  readonly #clients: LoopClients;
  readonly #gates: ServerGates;
  readonly #getContext: () => ProxyContext;
  readonly #getConnections: (server: NodeAddress) => readonly BackendConnection[];

  /**
   * @param getContext Returns a context that includes every backend of the loop.
   * @param getConnections Returns the connections to a backend that carry client commands.
   */
  constructor(
    clients: LoopClients,
    gates: ServerGates,
    getContext: () => ProxyContext,
    getConnections: (server: NodeAddress) => readonly BackendConnection[],
  ) {
    this.#clients = clients;
    this.#gates = gates;
    this.#getContext = getContext;
    this.#getConnections = getConnections;
  }

  query(request: LoopRequest, callback: (response: LoopResponse) => void): void {
    const context = this.#getContext();
    switch (request.kind) {
      case 'unblock': {
        const client = this.#clients.find(request.client);
        const isMatch = request.port === null || client?.session.port === request.port;
        unblock(isMatch ? client : undefined, request.reason, callback);
        break;
      }
      case 'settle': {
        const { server } = request;
        const connections = server === null ? [] : this.#getConnections(server);
        settleConnections(connections, (count) => callback({ ...EMPTY_RESPONSE, count }));
        break;
      }
      case 'leave':
        callback({
          ...EMPTY_RESPONSE,
          count: releaseMaster(
            this.#gates.get(request.master),
            this.#getConnections(request.master),
            request,
          ),
        });
        break;
      case 'movable':
        callback({ ...EMPTY_RESPONSE, count: countMovableClients(this.#clients.all()) });
        break;
      case 'move':
        callback({ ...EMPTY_RESPONSE, count: moveClients(this.#clients.all(), request) });
        break;
      case 'functions-converted':
        callback({ ...EMPTY_RESPONSE, count: Number(context.functions.hasConverted) });
        break;
      default:
        callback({ ...EMPTY_RESPONSE, ...handleSync(context, this.#clients, request) });
    }
  }
}

type DirectKind = 'unblock' | 'settle' | 'leave' | 'movable' | 'move' | 'functions-converted';

/** Handles a request that needs no backend round trip. Returns only the response fields that apply to it. */
function handleSync(
  context: ProxyContext,
  clients: LoopClients,
  request: Exclude<LoopRequest, { kind: DirectKind }>,
): Partial<LoopResponse> {
  const { clock, denialLog, loop, monitor, sampler, scripts, slowLog } = context;
  switch (request.kind) {
    case 'list':
      return { lines: clients.list(request.filter) };
    case 'kill':
      return clients.kill(request.filter, request.callerId);
    case 'invalidate':
      return { count: pushInvalidation(clients.find(request.client), request) };
    case 'script-body':
      return { body: copyBytes(scripts.getBody(request.digest)) };
    case 'slow-log':
      return { slow: slowLog.newest(request.count) };
    case 'slot-traffic':
      return { counts: Array.from(sampler.slotAccesses) };
    case 'key-traffic':
      return { traffic: [sampler.recent.report(clock.monotonicMs(), request.includeNames)] };
    case 'sampled-keys':
      return { sampledKeys: sampler.recent.listKeys() };
    case 'latency':
      return { latency: loop.latency.events };
    case 'latency-reset':
      return { latency: loop.latency.reset(request.names) };
    case 'denied':
      return { denied: denialLog.entries };
    case 'topics':
    case 'subscribers':
      return queryTopics(context, request);
    case 'receivers':
      return countReceivers(context, request);
    case 'pause':
      clients.pause({ isForAll: request.isForAll, untilMs: clock.monotonicMs() + request.forMs });
      break;
    case 'end':
      clients.find(request.client)?.endAfterReplies();
      break;
    case 'unpause':
      clients.unpause();
      break;
    case 'script-loaded':
      recordScriptLoaded(context, request.digest, Buffer.from(request.body));
      break;
    case 'scripts-flushed':
      clearScriptCache(context);
      break;
    case 'functions-changed':
      context.functions.forget();
      break;
    case 'monitors':
      monitor.onChange(request.change);
      break;
    case 'monitored':
      monitor.onLines(request.lines);
      break;
    case 'slow-log-clear':
      slowLog.clear();
      break;
    case 'denied-clear':
      denialLog.clear();
      break;
    case 'settings':
      applySettings(context, clients, request.settings);
      break;
  }
  return {};
}

/** A small Buffer is a view of the pool, which would be cloned in full between threads. */
function copyBytes(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : new Uint8Array(bytes);
}

function applySettings(context: ProxyContext, clients: LoopClients, settings: LiveSettings): void {
  const { counters, denialLog, loop, replyTimeout, slowLog } = context;
  clients.clientsMax = settings.clientsMax;
  clients.sessionTimeoutMs = settings.sessionTimeoutMs;
  replyTimeout.ms = settings.backendTimeoutMs;
  loop.latency.thresholdMs = settings.latencyMonitorThresholdMs;
  denialLog.entriesMax = settings.aclLogEntriesMax;
  slowLog.change(settings, counters[COMMANDS_PROCESSED] ?? 0);
}

/** Returns the number of replies pending from a master. With `isNow`, also abandons them and stops using the master. */
function releaseMaster(
  gate: ServerGate,
  connections: readonly BackendConnection[],
  { epoch, isNow }: Extract<LoopRequest, { kind: 'leave' }>,
): number {
  if (isNow) gate.closeUntil(epoch);
  // Commands that wait for the permit have not reached the master, and are redirected with the next table.
  const busy = connections.filter(
    ({ state, isHeld, sentCount, pending }) =>
      state === 'ready' && (isHeld ? sentCount : pending) > 0,
  );
  const count = busy.reduce((sum, { pending }) => sum + pending, 0);
  if (isNow) for (const connection of busy) connection.abort('lost');
  return count;
}

function queryTopics(
  { pubsub: { book } }: ProxyContext,
  request: Extract<LoopRequest, { kind: 'topics' | 'subscribers' }>,
): Partial<LoopResponse> {
  const { port, of } = request;
  const isCounted = port === null ? undefined : ({ session }: Client) => session.port === port;
  if (request.kind === 'topics') {
    return { topics: book.listActiveNames(of, request.pattern, isCounted) };
  }
  return { counts: request.names.map((name) => book.memberCount(of, name, isCounted)) };
}

function countReceivers(
  { pubsub: { book } }: ProxyContext,
  { channels, shardChannels }: Extract<LoopRequest, { kind: 'receivers' }>,
): Partial<LoopResponse> {
  const counts = [
    ...channels.map((name) => book.receiverCount(name)),
    ...shardChannels.map((name) => book.memberCount('shard', name)),
  ];
  const count =
    channels.filter((name) => book.isRelayed('channel', name)).length +
    shardChannels.filter((name) => book.isRelayed('shard', name)).length;
  return { counts, count };
}

function unblock(
  client: Client | undefined,
  reason: 'TIMEOUT' | 'ERROR',
  callback: (response: LoopResponse) => void,
): void {
  const blocked = client?.blocked ?? null;
  if (blocked === null) callback(EMPTY_RESPONSE);
  else
    blocked.unblock(reason, (isEnded) => callback({ ...EMPTY_RESPONSE, count: isEnded ? 1 : 0 }));
}

/** Pushes an invalidation message. Returns 1 if the client is on this event loop, otherwise 0. */
function pushInvalidation(
  client: Client | undefined,
  { tenant, payload }: Extract<LoopRequest, { kind: 'invalidate' }>,
): number {
  if (client === undefined || (client.session.tenant?.keyPrefix ?? null) !== tenant) return 0;
  const { protocol, subscriptions } = client.session;
  const frame = encodeInvalidation(payload, { protocol, isSubscriber: subscriptions !== null });
  if (frame !== null) client.push(frame);
  return 1;
}

/**
 * Waits until the server has replied to everything already sent on these connections. Replies arrive in order, so a
 * PING on each connection serves as a fence. `callback` receives the number of connections whose PING failed.
 */
function settleConnections(
  connections: readonly BackendConnection[],
  callback: (unsettledCount: number) => void,
): void {
  const busy = connections.filter(({ pending }) => pending > 0);
  let remaining = busy.length;
  let unsettledCount = 0;
  const settle = (isSettled: boolean): void => {
    if (!isSettled) unsettledCount++;
    if (--remaining === 0) callback(unsettledCount);
  };
  for (const connection of busy)
    sendTextCommand(connection, ['PING'], (text) => settle(text !== null));
  if (busy.length === 0) callback(0);
}
