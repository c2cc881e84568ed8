import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { askOver } from '../backend/reply-text.ts';
import {
  DONE,
  type LiveSettings,
  type LoopAnswer,
  type LoopQuestion,
} from '../session/loop-question.ts';
import type { LoopClients } from '../commands/local/client-directory.ts';
import { invalidationFor } from '../commands/tracking/invalidation.ts';
import type { AllLoops, Client, ProxyContext } from '../request/proxy-context.ts';
import { forgetScripts, noteLoaded } from '../commands/scripts/script-broadcast.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';

/**
 * Answers questions to all event loops for one of them. If the proxy has a single event loop, it is also the
 * `AllLoops`.
 */
export class LoopAnswerer implements AllLoops {
  readonly #clients: LoopClients;
  readonly #contextOf: () => ProxyContext;
  readonly #connectionsTo: (server: NodeAddress) => readonly BackendConnection[];

  /**
   * `contextOf`: returns a context that knows every server of the loop. `connectionsTo`: returns the connections that
   * clients use.
   */
  constructor(
    clients: LoopClients,
    contextOf: () => ProxyContext,
    connectionsTo: (server: NodeAddress) => readonly BackendConnection[],
  ) {
    this.#clients = clients;
    this.#contextOf = contextOf;
    this.#connectionsTo = connectionsTo;
  }

  ask(question: LoopQuestion, take: (answer: LoopAnswer) => void): void {
    const context = this.#contextOf();
    switch (question.kind) {
      case 'unblock': {
        const client = this.#clients.find(question.client);
        const isMatch = question.port === null || client?.session.port === question.port;
        unblock(isMatch ? client : undefined, question.reason, take);
        break;
      }
      case 'settle': {
        const { server } = question;
        const connections = server === null ? [] : this.#connectionsTo(server);
        settleConnections(connections, (count) => take({ ...DONE, count }));
        break;
      }
      case 'leave':
        take({ ...DONE, count: leave(context, this.#connectionsTo(question.master), question) });
        break;
      default:
        take({ ...DONE, ...answerNow(context, this.#clients, question) });
    }
  }
}

/** Answers a question for which no server has to be asked. Returns only the fields that it is about. */
function answerNow(
  context: ProxyContext,
  clients: LoopClients,
  question: Exclude<LoopQuestion, { kind: 'unblock' | 'settle' | 'leave' }>,
): Partial<LoopAnswer> {
  const { clock, deniedLogins, loop, monitor, options, scripts, slowLog } = context;
  switch (question.kind) {
    case 'list':
      return { lines: clients.list(question.filter) };
    case 'kill':
      return clients.kill(question.filter, question.asker);
    case 'invalidate':
      return { count: tellKeys(clients.find(question.client), question.payload) };
    case 'script-body': {
      const body = scripts.bodyOf(question.digest);
      // A small Buffer is a part of a larger one, all of which would be copied to the other thread.
      return { body: body === null ? null : new Uint8Array(body) };
    }
    case 'slow-log':
      return { slow: slowLog.newest(question.count) };
    case 'latency':
      return { latency: loop.latency.events };
    case 'latency-reset':
      return { latency: loop.latency.forget(question.names) };
    case 'denied':
      return { denied: deniedLogins.entries };
    case 'topics':
    case 'subscribers':
      return answerTopics(context, question);
    case 'receivers':
      return countReceivers(context, question);
    case 'pause':
      clients.pause({
        isForAll: question.isForAll,
        untilMs: clock.monotonicMs() + question.forMs,
      });
      break;
    case 'unpause':
      clients.unpause();
      break;
    case 'script-loaded':
      noteLoaded(context, question.digest, Buffer.from(question.body));
      break;
    case 'scripts-flushed':
      forgetScripts(context);
      break;
    case 'functions-changed':
      context.functions.forget();
      break;
    case 'monitors':
      monitor.onChange(question.change);
      break;
    case 'monitored':
      monitor.onLines(question.lines);
      break;
    case 'slow-log-clear':
      slowLog.clear();
      break;
    case 'denied-clear':
      deniedLogins.clear();
      break;
    case 'passwords':
      options.passwords.all = question.passwords;
      break;
    case 'settings':
      change(context, clients, question.settings);
      break;
  }
  return {};
}

function change(context: ProxyContext, clients: LoopClients, settings: LiveSettings): void {
  const { counters, deniedLogins, loop, replyTimeout, slowLog } = context;
  clients.sessionTimeoutMs = settings.sessionTimeoutMs;
  replyTimeout.ms = settings.backendTimeoutMs;
  loop.latency.thresholdMs = settings.latencyMonitorThresholdMs;
  deniedLogins.entriesMax = settings.aclLogEntriesMax;
  slowLog.change(settings, counters[COMMANDS_PROCESSED] ?? 0);
}

/** Returns how many replies a master still owes. There are none once it was given up. */
function leave(
  { loop, table }: ProxyContext,
  connections: readonly BackendConnection[],
  { master, epoch, isNow }: Extract<LoopQuestion, { kind: 'leave' }>,
): number {
  if (isNow && epoch > table.epoch) loop.permit.leave(master, epoch);
  const owing = connections.filter(({ state, pending }) => state === 'ready' && pending > 0);
  const count = owing.reduce((sum, { pending }) => sum + pending, 0);
  if (isNow) for (const connection of owing) connection.giveUp('lost');
  return count;
}

function answerTopics(
  { pubsub: { book } }: ProxyContext,
  question: Extract<LoopQuestion, { kind: 'topics' | 'subscribers' }>,
): Partial<LoopAnswer> {
  const { port, of } = question;
  const isCounted = port === null ? undefined : ({ session }: Client) => session.port === port;
  if (question.kind === 'topics') {
    return { topics: book.shownNames(of, question.pattern, isCounted) };
  }
  return { counts: question.names.map((name) => book.memberCount(of, name, isCounted)) };
}

function countReceivers(
  { pubsub: { book } }: ProxyContext,
  { channels, shardChannels }: Extract<LoopQuestion, { kind: 'receivers' }>,
): Partial<LoopAnswer> {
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
  take: (answer: LoopAnswer) => void,
): void {
  const blocked = client?.blocked ?? null;
  if (blocked === null) take(DONE);
  else blocked.unblock(reason, (isEnded) => take({ ...DONE, count: isEnded ? 1 : 0 }));
}

/** Returns how many clients were told. */
function tellKeys(client: Client | undefined, payload: Uint8Array): number {
  if (client === undefined) return 0;
  const { protocol, subscriptions } = client.session;
  const frame = invalidationFor(payload, { protocol, isSubscriber: subscriptions !== null });
  if (frame !== null) client.push(frame);
  return 1;
}

/**
 * Calls `take` when the server has answered everything that was sent over these connections before. The number is
 * that of connections for which this is not sure. Each connection answers in order, so one more command is sent over
 * it.
 */
function settleConnections(
  connections: readonly BackendConnection[],
  take: (unsettledCount: number) => void,
): void {
  const owing = connections.filter(({ pending }) => pending > 0);
  let left = owing.length;
  let unsettledCount = 0;
  const settle = (isSettled: boolean): void => {
    if (!isSettled) unsettledCount++;
    if (--left === 0) take(unsettledCount);
  };
  for (const connection of owing) askOver(connection, ['PING'], (text) => settle(text !== null));
  if (owing.length === 0) take(0);
}
