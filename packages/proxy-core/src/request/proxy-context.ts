import type { NodeAddress } from '@undermoon/cluster-meta';
import type { KeyPositions } from '@undermoon/commands';
import type { RequestScanner, RespValue } from '@undermoon/resp';
import type { Clock, Logger, LoginThrottle } from '@undermoon/runtime';
import type { DenialLog } from '../auth/denial-log.ts';
import type { Fields } from '../stats/info.ts';
import type { LoopResponse, LoopRequest } from '../event-loop/loop-request.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import type { Redirection } from '../routing/read-redirection.ts';
import type { CommandCatalog } from '../protocol/command-names.ts';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import type { PluginCall } from '../plugins/plugin-call.ts';
import type { PluginHost } from '../plugins/plugin-host.ts';
import type { ReplyTap } from '../plugins/reply-tap.ts';
import type { ScriptCache } from '../lua/script-cache.ts';
import type { Session } from '../session/session.ts';
import type { TopicKind } from '../session/subscriptions.ts';
import type { TopicRegistry } from '../session/topic-registry.ts';
import type { ClientMeter } from '../stats/traffic-meter.ts';
import type { SlowLog } from '../stats/slow-log.ts';
import type { TrafficSampler } from '../stats/traffic-sampler.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { Backpressure } from '../backend/backpressure.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ClientHandover } from './client-handover.ts';
import type { CommandOwner } from '../backend/lost-replies.ts';
import type { ControlSignal } from '../event-loop/control-signal.ts';
import type { Moves } from './moves.ts';
import type { Replying } from './replying.ts';
import type { Routes } from './routes.ts';
import type { Waiting } from './waiting.ts';
import type { ClientTracking, TrackingClients } from './client-tracking.ts';
import type { DedicatedPool } from '../backend/dedicated-pool.ts';
import type { ReplyTimeout } from '../backend/reply-timeout.ts';
import type { MirroredUsers } from '../backend/mirrored-users.ts';

export interface Span {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

/**
 * The outcome of dispatching a command. 'done': it was executed or rejected. 'parked': the client must wait, and
 * the command is parsed from its input again. 'paused': the command was saved and runs when CLIENT PAUSE ends.
 */
export type Progress = 'done' | 'parked' | 'paused';

/** Handles the control plane commands: UMCTL, CLUSTER, CONFIG and INFO. */
export interface AdminCommands {
  /** Handles the command in `span`, which `scanner` has just read. Sends one reply, possibly asynchronously. */
  handle(client: Client, scanner: RequestScanner, span: Span): void;
  /** Handles the complete request `frame`. The caller must already have called `Client.deferReply`. */
  handleDeferred(client: LocalClient, frame: Buffer, fromServers: Fields): void;
  /** Handles a command synchronously and sends one reply. `args[0]` is the command name. */
  handleSync(client: LocalClient, args: readonly Buffer[]): void;
  /** Runs a command on behalf of the event loop rather than a client. */
  execute(args: readonly (string | Buffer)[], callback: (reply: Buffer) => void): void;
}

/** The session state that determines how commands are routed. */
export type SessionMode = Readonly<
  Pick<Session, 'port' | 'isReadonly' | 'isRedirected' | 'wantsMigrationNotifications'> &
    Partial<Pick<Session, 'libraryName'>>
>;

/** Moves clients between event loops. Only the loop that accepts clients has one. */
export interface Balancer {
  /** Called once per client, when it first has many replies pending. */
  onPipelined(client: Client): void;
  onGone(client: Client): void;
}

/** MONITOR for the clients of one event loop. */
export interface Monitoring {
  /** True if any client of the proxy is running MONITOR. */
  readonly isOn: boolean;
  /** Starts MONITOR for a client. No replies may be pending. */
  add(client: Client): void;
  /** Checks whether the client is running or starting MONITOR. */
  has(client: Client): boolean;
  delete(client: Client): void;
  /** @param context The cluster port's context, whose servers report the commands that scripts run. */
  tick(context: ProxyContext): void;
  destroy(): void;
  /** Formats the MONITOR line for the current command, or returns `null` if the command is hidden. */
  formatLine(client: Client, scanner: RequestScanner, bytes: Buffer): Buffer | null;
  show(client: Client, line: Buffer): void;
  /** Adjusts the proxy-wide number of MONITOR clients by `change`. */
  onChange(change: number): void;
  /** Sends lines from any event loop to this loop's MONITOR clients. */
  onLines(lines: Uint8Array): void;
}

/** Looks up scripts that are missing from this event loop's cache. */
export interface ScriptFinder {
  /**
   * Parks the client and returns `true` if any of the scripts has to be looked up. Its command is then dispatched
   * again.
   * @param group The command's server, or `null` for all servers.
   */
  isAwaited(client: Client, digests: readonly string[], group: BackendGroup | null): boolean;
}

/** Looks up the servers' functions, for calls whose key accesses must be checked. */
export interface FunctionFinder {
  /** True once a function has been converted to a script. */
  readonly hasConverted: boolean;
  /**
   * Returns the digest of a cached script that is equivalent to the server's function `name`, `null` if the
   * function accesses only its declared keys, or 'waits' if the client was parked and its command will be
   * dispatched again.
   * @param isForced Returns a digest even if the function accesses only its declared keys.
   */
  getScriptDigest(
    client: Client,
    group: BackendGroup,
    name: string,
    isForced?: boolean,
  ): string | null;
  /** Checks whether the function is known to access only its declared keys. */
  isDeclaring(client: Client, group: BackendGroup, name: string): boolean;
  /** Clears the cache, because functions may have changed on some server. */
  forget(): void;
}

/** State shared by all of an event loop's connections to the same port. */
export interface ProxyContext extends Routes {
  readonly options: ProxyOptions;
  addresses: PortAddresses;
  readonly loop: DataLoop;
  /** The index of this event loop in its proxy, starting at 0. */
  readonly loopIndex: number;
  readonly logger: Logger;
  readonly clock: Clock;
  /** The counters for INFO. See `loop-counters.ts`. */
  readonly counters: Float64Array;
  readonly signal: ControlSignal;
  /** `null` if clients never leave this event loop. */
  balancer: Balancer | null;
  /** Parks a client whose next command is for a blocked slot, until the slot is unblocked. */
  readonly park: (client: Waiting) => void;
  readonly forget: (client: Client) => void;
  /** Closes a client that is receiving data which its current rules do not allow. */
  readonly refresh: (client: Client) => void;
  readonly admin: AdminCommands;
  readonly dedicated: DedicatedPool;
  readonly controlBudget: ControlBudget;
  readonly directory: ClientDirectory;
  readonly loops: AllLoops;
  readonly tracking: TrackingClients;
  readonly pubsub: Pubsub;
  readonly scripts: ScriptCache;
  readonly scriptLookup: ScriptFinder;
  readonly functions: FunctionFinder;
  readonly mirrors: MirroredUsers;
  readonly redirects: RedirectedCommands;
  readonly moves: Moves<Client>;
  readonly discovered: ServerCommands;
  readonly plugins: PluginHost;
  /** Number of running scans for the keys of a slot. */
  readonly slotScans: { count: number };
  readonly monitor: Monitoring;
  readonly loginThrottle: LoginThrottle;
  readonly slowLog: SlowLog;
  readonly sampler: TrafficSampler;
  readonly denialLog: DenialLog;
  readonly replyTimeout: ReplyTimeout;
  /** A scanner for re-parsing commands while `loop.scanner` is in use. */
  readonly secondScanner: RequestScanner;
  /** Key positions of the current command. The object is reused for every command. */
  readonly keys: KeyPositions;
  /** Current number of shared connections per server. See `connection-count.ts`. */
  sharedConnectionCount: number;
  /**
   * The routes for the parts of split commands, or `null` if such commands are rejected. These are the standalone
   * port's routes, which treat other proxies as servers.
   */
  splitBy: ProxyContext | null;
  /** Returns the context for sessions in the given mode. */
  readonly getContext: (mode: SessionMode) => ProxyContext;
}

/** All event loops of the proxy, for commands that concern every client or script. */
export interface AllLoops {
  /**
   * Sends a request to every event loop, including this one, in call order. `callback` receives the merged
   * response; with a single event loop it does so synchronously, unless a server has to be queried.
   */
  query(request: LoopRequest, callback: (response: LoopResponse) => void): void;
}

/** An unexecuted command or transaction that another proxy redirected because the routing tables differ. */
export interface Redirected {
  readonly client: Client;
  /** The slots of its keys. Only a transaction can have more than one. */
  readonly slots: Iterable<number>;
  readonly retryBudget: RetryBudget;
  /**
   * Retries on the given server, which may be the same one.
   * @param isAsking Set after ASK. The command must then directly follow ASKING.
   */
  retry(group: BackendGroup, isAsking?: boolean): void;
  /** Splits the command among the servers in `routes` and sends the parts. Returns `false` if no split is needed. */
  splitAgain?(routes: Routes): boolean;
  /** Fails the command with the given error reply. */
  reject(reply: Buffer): void;
}

/** A command that another proxy could not execute because it had no server for it. */
export interface Repeated {
  readonly client: Client;
  readonly retryBudget: RetryBudget;
  again(): void;
  /** Fails the command with an error reply. */
  giveUp(): void;
}

/** Limits how long a command's redirections are followed. */
export interface RetryBudget {
  /** Deadline on the monotonic clock. */
  readonly untilMs: number;
  hops: number;
  /** The last error of a Redis Cluster node. */
  cause?: string | undefined;
}

/** Follows redirections from other proxies and Redis Cluster nodes. */
export interface RedirectedCommands {
  /** Returns the sink for a client's replies from a backend that redirects. */
  getSink(client: Client, backend: BackendConnection): FollowingSink;
  /** Creates the budget for a command's first redirection. */
  createRetryBudget(client: Client): RetryBudget;
  /** Follows a redirection that came from `source`. */
  follow(redirected: Redirected, source: { readonly address: string }, to: Redirection): void;
  /** Retries the command according to this proxy's routing table. */
  again(redirected: Redirected): void;
  /** Like `again`, but at the next `wake`. For callers that may run in the middle of a routing table change. */
  defer(redirected: Redirected): void;
  /** Retries on the same proxy after a short delay, until the deadline. */
  repeat(repeated: Repeated): void;
  /** Retries the waiting commands in arrival order. Called periodically and when the routing table changes. */
  wake(): void;
}

/** Transforms a backend's reply into the client's. `isFromPeer` is true if another proxy sent it. */
export type FinishReply = (reply: Buffer, isFromPeer: boolean) => Buffer;

/** A command that a backend redirected instead of executing it. */
export interface RedirectedRequest {
  readonly command: Buffer;
  readonly redirection: Redirection;
}

/** A sink that follows redirections and delivers the replies in order. */
export interface FollowingSink extends ReplySink {
  /** Creates a sink for commands whose redirections are returned to the client instead of being followed. */
  createVerbatimSink(): ReplySink;
  /**
   * Accepts a complete reply that another sink received from `source`, and delivers it in order.
   * @param request The command to follow if the reply is a redirection, or else `null`.
   */
  take(
    source: BackendConnection,
    reply: Buffer,
    request: RedirectedRequest | null,
    finish?: FinishReply,
  ): void;
}

/** PUBLISH and SUBSCRIBE for the clients of one event loop. */
export interface Pubsub {
  readonly book: TopicRegistry<Client>;
  /** Returns where to publish a message for `channel`, or `null` if there is no destination. */
  publishRoute(channel: Buffer): PublishRoute | null;
  /**
   * Handles SUBSCRIBE and its variants. No replies may be pending. The client resumes once the subscriptions are
   * confirmed.
   */
  subscribe(client: Client, kind: TopicKind, names: readonly string[]): void;
  /**
   * Handles UNSUBSCRIBE and its variants. No replies may be pending. Without names, ends all subscriptions of this
   * kind.
   */
  unsubscribe(client: Client, kind: TopicKind, names: readonly string[]): void;
  /** Like `unsubscribe`, but returns the confirmations instead of sending them. */
  endSubscriptions(client: Client, kind: TopicKind, names: readonly string[]): Buffer;
  /** Ends all subscriptions of a client without confirmations. */
  forget(client: Client): void;
}

export interface PublishRoute {
  readonly group: BackendGroup;
  /** True if the destination is another proxy, because this one has no server. */
  readonly isPeer: boolean;
}

/** Discovers commands that the servers know but the proxy's built-in table does not. */
export interface ServerCommands extends CommandCatalog {
  /** Looks up a lowercase name. Returns `null` if no server knows it, or `undefined` if it has to be discovered. */
  find(name: string, nowMs: number): DiscoveredCommand | null | undefined;
  /**
   * Looks up `names` on the servers and calls `done` asynchronously. Returns `false`, without calling `done`, if
   * nothing was sent.
   */
  discover(context: ProxyContext, names: readonly string[], done: () => void): boolean;
  /** Like `discover`, for all commands of the servers. */
  discoverAll(context: ProxyContext, done: () => void): boolean;
  /** Returns the reply to COMMAND, which must not be modified. */
  commandList(context: ProxyContext, protocol: 2 | 3): Buffer;
  /**
   * Consumes the reply to a client's `query`. Returns `null` if no reply arrived, or `undefined` if the client did
   * not send this request.
   */
  takeReply(client: Client, request: Buffer): RespValue | null | undefined;
  /** Queries a server and unparks the client when it has replied. Returns `false` if no server is available. */
  query(client: Client, request: Buffer): boolean;
}

export interface OutputReader {
  readonly peer: string;
  readonly outputBytes: number;
  destroy(): void;
}

/** A client that is not being read because of output backpressure. */
export interface PausedClient {
  /** Polled periodically. The client may resume reading during the call. */
  isStillPaused(): boolean;
}

/** The clients of one event loop, for commands and limits that apply to them. */
export interface ClientDirectory {
  /** Monitors a client, and closes it if its output stays above the soft limit for too long. */
  watchOutput(client: OutputReader): void;
  /** Polls the client's `isStillPaused` until it returns `false`. */
  watchPaused(client: PausedClient): void;
  /** If CLIENT PAUSE applies, schedules `action` for the end of the pause and returns `true`. */
  deferIfPaused(client: Client, isWrite: boolean, action: () => void): boolean;
  /** Resumes a paused client before the pause ends. */
  release(client: Client): void;
}

/** The limit on an event loop's connections to the control port. */
export interface ControlBudget {
  /** Checks whether another connection may log in to forward the commands of another proxy's clients. */
  hasRoomForPeer(): boolean;
}

/** A command that is blocked on its server, such as BLPOP. */
export interface Blocking {
  /** Implements CLIENT UNBLOCK. `callback` receives whether the command was unblocked, possibly synchronously. */
  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void;
  /** Ends the command with an error reply, unless it has already got its result. Not every command supports this. */
  fail?(error: Buffer): void;
  cancel(): void;
}

/** A client's WATCH state and its dedicated connection. */
export interface Watching {
  readonly address: NodeAddress;
  readonly connection: BackendConnection;
  /** True if EXEC must fail regardless of the server's reply. */
  readonly isBroken: boolean;
  /** The slots of the watched keys. */
  readonly slots: ReadonlySet<number>;
  /** True if the keys are watched on a Redis Cluster node that is still importing their slot. */
  readonly isAsking: boolean;
  /** Makes EXEC fail, because the server no longer watches the keys. */
  invalidate(): void;
  setProtocol(protocol: 2 | 3): void;
  /** Releases the connection. `isClean` means that it has no watched keys left. */
  end(isClean: boolean): void;
  cancel(): void;
}

/**
 * The client as seen by commands that the proxy handles locally. During EXEC, this is a stand-in that collects the
 * replies of the queued commands.
 */
export interface LocalClient extends Replying {
  /** Depends on the client's port and mode, and can change with every command. */
  context: ProxyContext;
  readonly watching: Watching | null;
  readonly tracking: ClientTracking | null;
  /** The underlying client, even if this object is a stand-in. */
  readonly underlying: Client;
}

/** A client as seen by the code that runs its commands. */
export interface Client extends LocalClient, Waiting, ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly meter: ClientMeter;
  /** Position in the event loop's client list. Only that list may set it. */
  listIndex: number;
  /** The client's address as "host:port", or "?:0" after it has disconnected. */
  readonly peer: string;
  /** The current blocking command. While it is set, input is still read to detect a disconnect, but not executed. */
  blocked: Blocking | null;
  watching: Watching | null;
  tracking: ClientTracking | null;
  /** The progress of the current command through the plugins, until it has been executed. */
  pluginCall: PluginCall | null;
  /** Set while plugins or diagnostics channels wait for replies. */
  tap: ReplyTap | null;
  /** True while CLIENT REPLY drops the output. */
  readonly dropsReplies: boolean;
  /** Sizes of the unprocessed input and of the unsent output. */
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly isClosed: boolean;
  /** True if the connection will close after its pending replies. */
  readonly isEnding: boolean;
  /** Number of replies that the client is waiting for. */
  readonly pendingReplies: number;
  /** The value of `DataLoop.runningMs` when the client last sent data. */
  readonly activeMs: number;
  /**
   * Returns this client's connection to a server. It changes only while no replies are pending, so that commands
   * run in order.
   */
  getBackend(group: BackendGroup): BackendConnection;
  /**
   * Sends the `count` commands in `bytes[start, end)` to a server. Returns `false` if it is known to be
   * unreachable.
   */
  forward(
    backend: BackendConnection,
    count: number,
    bytes: Buffer,
    start: number,
    end: number,
    mayRunLua?: boolean,
  ): boolean;
  /** Expects `count` (default 1) more replies from a backend, which another sink receives and passes on. */
  expectReplies(backend: BackendConnection, count?: number): void;
  /**
   * Sends complete out-of-band frames at the end of this event loop iteration, never in the middle of a reply, and
   * even while replies are turned off. They must be in the client's RESP version and must not be modified
   * afterwards.
   */
  push(frame: Uint8Array): void;
  /**
   * Sends a complete push frame from `source` at its original position among the replies, even while replies are
   * turned off. The frame is retained without copying.
   */
  pushBehind(source: BackendConnection, frame: Uint8Array): void;
  /** Writes queued push frames ahead of the next replies. Only the current command's reply may be pending. */
  flushPushes(): void;
  /**
   * Writes part of the current reply, which must not be modified afterwards. Pauses `source` while the client is
   * slow.
   */
  passOn(bytes: Uint8Array, source: Backpressure): void;
  /**
   * Detaches the client for a handover to another event loop. Returns `null` if replies are pending or its state
   * cannot move.
   */
  leave(): ClientHandover | null;
  /** True after `leave` has succeeded. The connection is then still open, on another event loop. */
  readonly hasLeft: boolean;
  /**
   * Turns replies on or off, or resets them to the default. Only 'on' cancels skipping the current command's reply.
   * No other replies may be pending.
   */
  setReplies(mode: 'on' | 'off' | 'reset'): void;
  /** Drops the reply to the next command, unless replies are off. No replies may be pending. */
  skipNextReply(): void;
  beginSkip(): void;
  endSkip(): void;
  /** Transforms the reply to the current command once it is complete. No replies may be pending. */
  changeReply(change: (reply: Buffer) => Buffer): void;
  /** Cancels `changeReply`, e.g. because the command will be dispatched again. */
  endChange(): void;
  destroy(): void;
}
