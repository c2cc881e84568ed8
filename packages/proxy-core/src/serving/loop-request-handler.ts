// Each event loop (thread) has its own clients, logs and caches. A command that concerns all of them, such as CLIENT
// LIST, broadcasts a request and merges the responses. This file computes one loop's response.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { sendTextCommand } from '../backend/reply-text.ts';
import type { ServerGate, ServerGates } from '../backend/server-gate.ts';
import type {
  LiveSettings,
  LoopKind,
  LoopRequest,
  LoopResponse,
} from '../event-loop/loop-request.ts';
import type { LoopAtomicCommands } from '../commands/atomic/atomic-commands.ts';
import type { LoopClients } from '../commands/local/client-directory.ts';
import { encodeInvalidation } from '../commands/tracking/invalidation.ts';
import type { AllLoops, Client, ProxyContext } from '../request/context.ts';
import { clearScriptCache, recordScriptLoaded } from '../commands/scripts/script-broadcast.ts';
import { findSpreadScripts } from '../commands/scripts/spread-scripts.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import { dropOldestHalfClosed } from './make-room.ts';
import { countMovableClients, moveClients } from './move-clients.ts';
import type { PortKind } from '../routing/connection-label.ts';

/** The parts of an event loop that requests read and change. */
interface LoopParts {
  readonly index: number;
  readonly clients: LoopClients;
  /** A gate for each local server. While it is closed, the server gets no client commands. */
  readonly gates: ServerGates;
  /** Returns a context that includes every backend of the loop. */
  readonly getContext: () => ProxyContext;
  readonly getAtomic: () => LoopAtomicCommands;
  /** Returns the connections to a backend that carry client commands. */
  readonly getConnections: (server: NodeAddress) => readonly BackendConnection[];
}

type Handler<Request, Response> = (request: Request, respond: (response: Response) => void) => void;
type Handlers = { [Kind in LoopKind]: Handler<LoopRequest<Kind>, LoopResponse<Kind>> };

/** Handles broadcast requests on one event loop. If the proxy has a single event loop, commands call it directly. */
export function createLoopRequestHandler(parts: LoopParts): AllLoops {
  const handlers = createHandlers(parts);
  return { query: (request, callback) => handlers[request.kind](request, callback) };
}

/** `KINDS` in event-loop/loop-request.ts documents each request and its response. */
function createHandlers(parts: LoopParts): Handlers {
  const { index, clients, getContext } = parts;
  /** Creates the handler of a request that needs no backend round trip. */
  const sync =
    <Request, Response>(
      handle: (request: Request, context: ProxyContext) => Response,
    ): Handler<Request, Response> =>
    (request, respond) =>
      respond(handle(request, getContext()));
  return {
    list: sync(({ filter }) => clients.list(filter)),
    kill: sync(({ filter, callerId }) => clients.kill(filter, callerId)),
    end: sync(({ client }) => clients.find(client)?.endAfterReplies()),
    'make-room': sync(({ loop }) => (loop === index ? dropOldestHalfClosed(clients) : undefined)),
    movable: sync(() => countMovableClients(clients.all())),
    move: sync((request) => moveClients(clients.all(), request)),
    pause: sync(({ isForAll, forMs }, { clock }) =>
      clients.pause({ isForAll, untilMs: clock.monotonicMs() + forMs }),
    ),
    'moving-keys': sync(({ change }, { prefixPause }) => prefixPause.countBusy(change)),
    unpause: sync(() => clients.unpause()),
    unblock: ({ client: id, port, reason }, respond) => {
      const client = clients.find(id);
      if (!client?.blocked || (port !== null && client.session.port !== port)) respond(0);
      else client.blocked.unblock(reason, (isEnded) => respond(isEnded ? 1 : 0));
    },
    invalidate: sync((request) => pushInvalidation(clients.find(request.client), request)),
    'script-loaded': sync(({ digest, body, isOnAll }, context) =>
      recordScriptLoaded(context, digest, Buffer.from(body), isOnAll),
    ),
    'script-body': sync(({ digest }, { scripts }) => copyBytes(scripts.getBody(digest))),
    'scripts-flushed': sync((_, context) => clearScriptCache(context)),
    'functions-changed': sync((_, { functions }) => functions.forget()),
    'functions-converted': sync((_, { functions }) => functions.hasConverted),
    'slow-log': sync(({ count }, { slowLog }) => slowLog.newest(count)),
    'slow-callers': sync(({ entries }, { slowLog }) => slowLog.callers.find(entries)),
    'slow-log-clear': sync((_, { slowLog }) => slowLog.clear()),
    'slot-traffic': sync((_, { sampler }) => Array.from(sampler.slotAccesses)),
    'key-traffic': sync(({ includeNames }, { clock, sampler }) => [
      sampler.recent.report(clock.monotonicMs(), includeNames),
    ]),
    'sampled-keys': sync((_, { sampler }) => sampler.recent.listKeys()),
    'copied-keys': sync((_, { copiedKeys, loop }) => copiedKeys.listCostly(loop.nowMs)),
    'spread-scripts': (_, respond) =>
      void findSpreadScripts(getContext()).then((scripts) => respond(scripts ?? [null])),
    settings: sync(({ settings }, context) => applySettings(context, clients, settings)),
    'client-limits': sync(({ limits }, { limiter }) => limiter.setLimits(limits, clients.all())),
    deadlines: sync(({ deadlines }, { timeouts }) => void (timeouts.deadlines = deadlines)),
    latency: sync((_, { loop }) => loop.latency.events),
    'latency-reset': sync(({ names }, { loop }) => loop.latency.reset(names)),
    denied: sync((_, { denialLog }) => denialLog.entries),
    'denied-clear': sync((_, { denialLog }) => denialLog.clear()),
    monitors: sync(({ change }, { monitor }) => monitor.onChange(change)),
    monitored: sync(({ lines }, { monitor }) => monitor.onLines(lines)),
    ...createServerHandlers(parts),
    topics: sync(({ of, pattern, port }, { pubsub }) =>
      pubsub.book.listActiveNames(of, pattern, createPortFilter(port)),
    ),
    subscribers: sync(({ of, names, port }, { pubsub }) =>
      names.map((name) => pubsub.book.memberCount(of, name, createPortFilter(port))),
    ),
    flush: ({ proxies }, respond) => void getContext().pubsub.flush(proxies).then(respond),
  };
}

/** A small Buffer is a view of the pool, which would be cloned in full between threads. */
function copyBytes(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : new Uint8Array(bytes);
}

function applySettings(context: ProxyContext, clients: LoopClients, settings: LiveSettings): void {
  const { counters, denialLog, loop, timeouts, slowLog } = context;
  clients.clientsMax = settings.clientsMax;
  clients.sessionTimeoutMs = settings.sessionTimeoutMs;
  timeouts.replyMs = settings.backendTimeoutMs;
  loop.latency.thresholdMs = settings.latencyMonitorThresholdMs;
  denialLog.entriesMax = settings.aclLogEntriesMax;
  slowLog.change(settings, counters[COMMANDS_PROCESSED] ?? 0);
}

/** Returns the number of replies pending from a master. With `isNow`, also abandons them and stops using the master. */
function releaseMaster(
  gate: ServerGate,
  connections: readonly BackendConnection[],
  { epoch, isNow }: LoopRequest<'leave'>,
): number {
  // The master gets no client commands until a routing table with this epoch arrives.
  if (isNow) gate.closeUntil(epoch);
  // Commands that are held until the lease permits this master have not reached it. The next table redirects them.
  const busy = connections.filter(
    ({ state, isHeld, sentCount, pending }) =>
      state === 'ready' && (isHeld ? sentCount : pending) > 0,
  );
  // Nor will those that wait for the locks that it has dropped with its role.
  const awaited = busy.filter(
    ({ locks, sentCount }) => gate.isRelocked || !locks.isWaiting || sentCount > 0,
  );
  const count = awaited.reduce((sum, { pending }) => sum + pending, 0);
  if (isNow) for (const connection of busy) connection.abort('lost');
  return count;
}

function createPortFilter(port: PortKind | null): ((client: Client) => boolean) | undefined {
  return port === null ? undefined : ({ session }) => session.port === port;
}

/**
 * Pushes a CLIENT TRACKING invalidation. Returns false if the client is not on this event loop, or now belongs to
 * another tenant than the sender, whose key names it must not see.
 */
function pushInvalidation(
  client: Client | undefined,
  { tenant, payload }: LoopRequest<'invalidate'>,
): boolean {
  if (client === undefined || (client.session.tenant?.keyPrefix ?? null) !== tenant) return false;
  const { protocol, subscriptions } = client.session;
  const frame = encodeInvalidation(payload, { protocol, isSubscriber: subscriptions !== null });
  if (frame !== null) client.push(frame);
  return true;
}

/**
 * Waits until the server has replied to everything already sent on these connections. Replies arrive in order, so the
 * reply to a final PING proves that. `callback` receives the number of connections whose PING failed.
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

/** The requests about the commands for a local server. */
function createServerHandlers({
  gates,
  getAtomic,
  getConnections,
}: LoopParts): Pick<
  Handlers,
  | 'settle'
  | 'leave'
  | 'permitted'
  | 'commit'
  | 'lock'
  | 'await-lock'
  | 'unlock'
  | 'relocked'
  | 'tenure-ended'
  | 'pause-locks'
  | 'sync-disk'
> {
  return {
    settle: ({ server }, respond) =>
      getAtomic().awaitHandover(server, (isOver) =>
        isOver
          ? settleConnections(server === null ? [] : getConnections(server), respond)
          : respond(1),
      ),
    leave: (request, respond) =>
      respond(releaseMaster(gates.get(request.master), getConnections(request.master), request)),
    permitted: ({ master }, respond) => {
      getAtomic().onChange();
      respond(gates.get(master).wake());
    },
    commit: ({ message }, respond) => void getAtomic().relay(message).then(respond),
    lock: (request, respond) => respond(getAtomic().locks.add(request)),
    'await-lock': (request, respond) => getAtomic().locks.whenDrained(request, respond),
    unlock: (request, respond) => respond(getAtomic().locks.remove(request)),
    relocked: (request, respond) => respond(getAtomic().locks.onRelocked(request)),
    'tenure-ended': (request, respond) => respond(getAtomic().locks.onTenureEnded(request)),
    'sync-disk': ({ server }, respond) => void getAtomic().syncDisk(server).then(respond),
    'pause-locks': ({ server }, respond) => getAtomic().pauseLocks(server, respond),
  };
}
