import type { NodeAddress } from '@undermoon/cluster-meta';
import type { KeyPositions } from '@undermoon/commands';
import type { RequestScanner, RespValue } from '@undermoon/resp';
import type { Clock, Logger } from '@undermoon/runtime';
import type { DeniedLogins } from '../auth/denied-logins.ts';
import type { Fields } from '../stats/info.ts';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import type { Redirection } from '../routing/read-redirection.ts';
import type { LearnedByName, LearnedCommand } from '../protocol/learned-command.ts';
import type { ScriptCache } from '../session/script-cache.ts';
import type { Session } from '../session/session.ts';
import type { TopicKind } from '../session/subscriptions.ts';
import type { TopicRegistry } from '../session/topic-registry.ts';
import type { SlowLog } from '../stats/slow-log.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { Backpressure } from '../backend/backpressure.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ClientHandover } from './client-handover.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import type { ControlSignal } from '../event-loop/control-signal.ts';
import type { Replying } from './replying.ts';
import type { Routes } from './routes.ts';
import type { Waiting } from './waiting.ts';
import type { ClientTracking, TrackingClients } from './client-tracking.ts';
import type { DedicatedPool } from '../backend/dedicated-pool.ts';
import type { ReplyTimeout } from '../backend/reply-timeout.ts';

export interface Span {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

/**
 * How far a command came. 'done': it has run, or was refused. 'parked': the client has to wait, and the command is
 * read again from its input. 'paused': the command is kept, and runs after CLIENT PAUSE has ended.
 */
export type Progress = 'done' | 'parked' | 'paused';

/** Answers the commands for the control side of the proxy: UMCTL, CLUSTER, CONFIG and INFO. */
export interface AdminCommands {
  /** Sends one reply to the command in `span`, which was scanned last. It may come in a later turn. */
  take(client: Client, scanner: RequestScanner, span: Span): void;
  /** Sends the reply to the whole request `frame`. The client's reply was deferred before: see `Client.deferReply`. */
  answerDeferred(client: AnsweredClient, frame: Buffer, fromServers: Fields): void;
  /** Sends one reply at once, however long that takes. `args[0]` is the command's name. */
  answer(client: AnsweredClient, args: readonly Buffer[]): void;
  /** Runs a command of the event loop itself. */
  ask(words: readonly (string | Buffer)[], take: (reply: Buffer) => void): void;
}

/** The part of a session's state that decides about the routes of its commands. */
export type SessionMode = Readonly<
  Pick<Session, 'port' | 'isReadonly' | 'isRedirected' | 'isToldMoves'>
>;

/** Moves clients between event loops. Only the loop that accepts clients has one. */
export interface Balancer {
  /** A client waits for many replies at once. This is called once for each client. */
  onPipelined(client: Client): void;
  onGone(client: Client): void;
}

/** MONITOR for the clients of one event loop. */
export interface Monitoring {
  /** Whether any client of the proxy uses MONITOR. */
  readonly isOn: boolean;
  /** Answers MONITOR. No reply may be owed. */
  add(client: Client): void;
  delete(client: Client): void;
  /** `context`: that of the cluster port, whose servers tell what scripts call. */
  tick(context: ProxyContext): void;
  destroy(): void;
  /** The line for the present command; null: it is not shown. */
  lineOf(client: Client, scanner: RequestScanner, bytes: Buffer): Buffer | null;
  show(client: Client, line: Buffer): void;
  /** There is a client with MONITOR more, or one less. */
  onChange(change: number): void;
  /** Sends lines from any event loop to the clients of this one. */
  onLines(lines: Uint8Array): void;
}

/** Finds scripts that this event loop does not know. */
export interface ScriptFinder {
  /**
   * Whether the client has to wait until it is known whether these scripts exist. It was parked then, and its present
   * command comes again. `group`: the server for the command; null: all servers.
   */
  isAwaited(client: Client, digests: readonly string[], group: BackendGroup | null): boolean;
}

/** Knows the functions of the servers, for calls whose keys have to be checked. */
export interface FunctionFinder {
  /**
   * The digest of a script that is known here and does the same as the function `name` of the server. Null: the function
   * uses only the keys that it is given. 'waits': the client was parked, and its present command comes again.
   */
  scriptOf(client: Client, group: BackendGroup, name: string): string | null;
  /** Whether it is known that the function uses only the keys that it is given. */
  isDeclaring(client: Client, group: BackendGroup, name: string): boolean;
  /** Functions may have changed on any server. */
  forget(): void;
}

/** What all connections of one event loop to the same port share. */
export interface ProxyContext extends Routes {
  readonly options: ProxyOptions;
  addresses: PortAddresses;
  readonly loop: DataLoop;
  readonly logger: Logger;
  readonly clock: Clock;
  /** The counters for INFO: see `loop-counters.ts`. */
  readonly counters: Float64Array;
  readonly signal: ControlSignal;
  /** Null: clients stay on this event loop. */
  balancer: Balancer | null;
  /** Stops running commands of a client whose next command is for a held slot, until the hold ends. */
  readonly park: (client: Waiting) => void;
  readonly forget: (client: Client) => void;
  readonly admin: AdminCommands;
  readonly dedicated: DedicatedPool;
  readonly directory: ClientDirectory;
  readonly loops: AllLoops;
  readonly tracking: TrackingClients;
  readonly pubsub: Pubsub;
  readonly scripts: ScriptCache;
  readonly scriptLookup: ScriptFinder;
  readonly functions: FunctionFinder;
  readonly redirects: RedirectedCommands;
  readonly learned: ServerCommands;
  /** How many searches for the keys of a slot are running. */
  readonly slotScans: { count: number };
  readonly monitor: Monitoring;
  readonly slowLog: SlowLog;
  readonly deniedLogins: DeniedLogins;
  readonly replyTimeout: ReplyTimeout;
  /** Reads commands again while `loop.scanner` is in use. */
  readonly secondScanner: RequestScanner;
  /** The positions of the present command's keys. The object is used again for every command. */
  readonly keys: KeyPositions;
  /** How many connections to each server clients share at present: see `lane-count.ts`. */
  laneCount: number;
  /**
   * The routes for the parts of commands that are split. They are those of the plain port, in which other proxies are
   * servers. Null: such commands are refused.
   */
  splitBy: ProxyContext | null;
  /** What clients with sessions in this mode share. */
  readonly contextOf: (mode: SessionMode) => ProxyContext;
}

/** All event loops of the proxy, for commands about all clients and scripts. */
export interface AllLoops {
  /**
   * Asks every event loop, including this one, in the order of the calls. `take` gets the joined answers. With a
   * single event loop that happens at once, unless a server has to be asked.
   */
  ask(question: LoopQuestion, take: (answer: LoopAnswer) => void): void;
}

/**
 * A command, or transaction, that another proxy redirected because its routing table is older or newer. It was not
 * executed.
 */
export interface Redirected {
  readonly client: Client;
  /** The slots of its keys. Only a transaction has more than one. */
  readonly slots: Iterable<number>;
  readonly patience: Patience;
  /** Tries it at this server, which may be the same one. */
  retry(group: BackendGroup): void;
  /** Divides it among the servers that `routes` names, and sends the parts. Returns false if it stays in one piece. */
  splitAgain?(routes: Routes): boolean;
  /** Gives the client an error in place of the reply. */
  refuse(reply: Buffer): void;
}

/** A command that another proxy could not execute, because it knew no server. */
export interface Repeated {
  readonly client: Client;
  readonly patience: Patience;
  again(): void;
  /** Gives the client an error in place of the reply. */
  giveUp(): void;
}

/** For how long a redirected command is sent on. */
export interface Patience {
  /** By the monotonic clock. */
  readonly untilMs: number;
  hops: number;
}

/** Sends commands on that other proxies have redirected. */
export interface RedirectedCommands {
  /** How many bytes of commands are kept until their replies have come. */
  keptBytes: number;
  /** The sink for the replies of another proxy to a client. */
  repliesOf(client: Client, backend: BackendConnection): KeepingSink;
  /** For a command that is redirected for the first time. */
  patienceOf(client: Client): Patience;
  /** `source`: the proxy that redirected it. */
  follow(redirected: Redirected, source: { readonly address: string }, to: Redirection): void;
  /** Tries it at the server that the routing table of this proxy names. */
  again(redirected: Redirected): void;
  /** Asks the same proxy again after a moment, until the time is over. */
  repeat(repeated: Repeated): void;
  /**
   * The routing table has changed, or a moment has passed. Waiting commands are tried again in the order in which
   * they came.
   */
  wake(): void;
}

/** Makes the client's reply. `isFromPeer`: whether another proxy sent it. */
export type FinishReply = (reply: Buffer, isFromPeer: boolean) => Buffer;

/** A sink that keeps commands until their replies have come. */
export interface KeepingSink extends ReplySink {
  /** Keeps `bytes[start, end)`, which are `count` commands that were sent. */
  keep(bytes: Buffer, start: number, end: number, count: number): void;
  /** Counts commands whose redirections go to the client, instead of being followed. */
  passOn(count: number): void;
  /**
   * Takes a whole reply that another sink got from `source`, and sends it in its turn. If it is a redirection and
   * there is a command, that is sent on.
   */
  take(
    source: BackendConnection,
    answered: { readonly reply: Buffer; readonly command: Buffer | null },
    finish: FinishReply,
  ): void;
  /** The reply that another sink waits for will not come. */
  lose(source: BackendConnection, loss: BackendLoss): void;
}

/** PUBLISH and SUBSCRIBE for the clients of one event loop. */
export interface Pubsub {
  readonly book: TopicRegistry<Client>;
  /** Where a message for `channel` has to be published; null: nowhere. */
  publishRoute(channel: Buffer): PublishRoute | null;
  /**
   * SUBSCRIBE and similar commands. No reply may be owed to the client. It goes on when the subscriptions are
   * confirmed.
   */
  subscribe(client: Client, kind: TopicKind, names: readonly string[]): void;
  /**
   * UNSUBSCRIBE and similar commands. No reply may be owed to the client. Without names, all subscriptions of this
   * kind end.
   */
  unsubscribe(client: Client, kind: TopicKind, names: readonly string[]): void;
  /** Does the same, but returns the confirmations instead of sending them. */
  endSubscriptions(client: Client, kind: TopicKind, names: readonly string[]): Buffer;
  /** Ends all subscriptions of a client without confirmations. */
  forget(client: Client): void;
}

export interface PublishRoute {
  readonly group: BackendGroup;
  /** Whether it is another proxy, because this one has no server. */
  readonly isPeer: boolean;
}

/** Commands that the servers know and the proxy does not. */
export interface ServerCommands {
  readonly byName: LearnedByName;
  /** `name`: in lower case. Null: no server knows it. Undefined: a server has to be asked. */
  find(name: string, nowMs: number): LearnedCommand | null | undefined;
  /** Asks the servers about names. True: `done` is called in a later turn. False: there is nothing to wait for. */
  learn(context: ProxyContext, names: readonly string[], done: () => void): boolean;
  /** Asks the servers about all of their commands. */
  learnAll(context: ProxyContext, done: () => void): boolean;
  /** The reply to COMMAND. It must never be changed. */
  commandList(context: ProxyContext, protocol: 2 | 3): Buffer;
  /**
   * The answer that this client has waited for; null: there was none. Undefined: the client did not ask this
   * question.
   */
  answerTo(client: Client, question: Buffer): RespValue | null | undefined;
  /** Asks a server for a client, which goes on in a later turn. False: no server can be asked. */
  ask(client: Client, question: Buffer): boolean;
}

export interface OutputReader {
  readonly peer: string;
  readonly outputBytes: number;
  destroy(): void;
}

/** A client that is not read while its output waits. */
export interface PausedClient {
  /** Called from time to time. The client may decide to be read again. */
  isStillPaused(): boolean;
}

/** The clients of one event loop, for commands and limits that concern them. */
export interface ClientDirectory {
  /** Closes a client whose output stays above the soft limit for too long. */
  watchOutput(client: OutputReader): void;
  /** Calls `isStillPaused` of a client regularly until it returns false. */
  watchPaused(client: PausedClient): void;
  /** True: clients are paused, and `action` runs when that is over. */
  holdIfPaused(client: Client, isWrite: boolean, action: () => void): boolean;
  /** Runs the action of a client that is held, before the pause is over. */
  release(client: Client): void;
}

/** A command that waits on its server. */
export interface Blocking {
  /** CLIENT UNBLOCK. `take` gets whether that has ended the wait, perhaps before this returns. */
  unblock(reason: 'TIMEOUT' | 'ERROR', take: (isEnded: boolean) => void): void;
  cancel(): void;
}

/** The keys that a client watches, and the connection for that. */
export interface Watching {
  readonly address: NodeAddress;
  readonly connection: BackendConnection;
  /** Whether EXEC has to fail, whatever the server answers. */
  readonly isBroken: boolean;
  speak(protocol: 2 | 3): void;
  /** Gives the connection back. `isClean`: nothing is watched on it any more. */
  end(isClean: boolean): void;
  cancel(): void;
}

/**
 * A client whose command the proxy answers itself. While EXEC runs queued commands, this is an object that gathers
 * their replies.
 */
export interface AnsweredClient extends Replying {
  /** It depends on the client's port and mode. It can change with each command. */
  context: ProxyContext;
  readonly watching: Watching | null;
  readonly tracking: ClientTracking | null;
  /** The client with everything that its connection can do. */
  readonly whole: Client;
}

/** One client, for the code that runs its commands. */
export interface Client extends AnsweredClient, Waiting, ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** Its index in the list of the event loop's clients. Only that list may set it. */
  place: number;
  /** The client's address as "host:port"; empty when it is gone. */
  readonly peer: string;
  /**
   * The command that waits on its server. Meanwhile input is read, to notice the end of the connection, but not
   * executed.
   */
  blocked: Blocking | null;
  watching: Watching | null;
  tracking: ClientTracking | null;
  /** How many bytes of input were not executed yet, and how many bytes of replies have not left. */
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly isClosed: boolean;
  /** Whether the connection ends after all replies that are owed. */
  readonly isEnding: boolean;
  /** How many replies the client still waits for. */
  readonly owed: number;
  /** `DataLoop.watchedMs` when the client last sent something. */
  readonly activeMs: number;
  /**
   * This client's connection to a server. It only changes when no reply is owed, so that commands run in the order in
   * which they were sent.
   */
  backendOf(group: BackendGroup): BackendConnection;
  /**
   * Sends `bytes[start, end)`, which are `count` commands, to a server. False: that server is known to be
   * unreachable.
   */
  forward(
    backend: BackendConnection,
    count: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): boolean;
  /** Expects more replies of a server, by default one. Another sink gets them first and passes them on. */
  owe(backend: BackendConnection, count?: number): void;
  /**
   * Sends whole frames that are no replies to the present command. They leave at the end of this turn, never inside a
   * reply, and even while replies are turned off. They have to be in the client's protocol, and must not be changed
   * any more.
   */
  push(frame: Uint8Array): void;
  /**
   * Sends a whole frame that `source` sent between its replies. It keeps that place among the client's replies, and
   * is sent even while replies are turned off. The frame is kept, not copied.
   */
  pushBehind(source: BackendConnection, frame: Uint8Array): void;
  /** Sends pushed frames before the next replies. Only the reply to the present command may be owed. */
  flushPushes(): void;
  /**
   * Sends a part of the present reply, which nobody changes any more. `source` waits while the client does not take
   * it.
   */
  passOn(bytes: Uint8Array, source: Backpressure): void;
  /** Gives the connection away, if no reply is owed and the client's state can move. Null: it cannot. */
  leave(): ClientHandover | null;
  /**
   * Turns replies on or off, or back to the state of a new connection. Only with 'on' the present command gets a
   * reply that was to be skipped. No other reply may be owed.
   */
  setReplies(mode: 'on' | 'off' | 'reset'): void;
  /** Drops the reply to the next command, unless replies are off. No reply may be owed. */
  skipNextReply(): void;
  beginSkip(): void;
  endSkip(): void;
  /** Sends the reply to the present command in another form, once it is whole. No reply may be owed. */
  changeReply(change: (reply: Buffer) => Buffer): void;
  /** The present command comes again, so its reply does too. */
  endChange(): void;
  destroy(): void;
}
