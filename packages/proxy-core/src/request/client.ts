// The interfaces through which command handlers use a client connection. `client/` implements them.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Block } from '../protocol/block-pool.ts';
import type { ReplyMerger } from '../protocol/command-splitter.ts';
import type { PluginCall } from '../plugins/plugin-call.ts';
import type { ReplyTap } from '../plugins/reply-tap.ts';
import type { ClientMeter } from '../stats/traffic-meter.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { Backpressure } from '../backend/backpressure.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { CommandOwner } from '../backend/lost-replies.ts';
import type { Waiting } from './waiting.ts';
import type { Binding } from '../protocol/binding.ts';

/** One encoded command, at `bytes[start, end)`. The buffer is usually reused, so copy the command to keep it. */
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

/** A client that is not being read because of output backpressure. */
export interface PausedClient {
  /** Called periodically, and may resume reading. Returns `true` if the client has to be polled again. */
  pollPaused(): boolean;
}

/** Passed to `Blocking.fail` to close the connection instead of replying, so that the client resends the command. */
export const NO_REPLY: Buffer = Buffer.alloc(0);

/** A command that is blocked on its server, such as BLPOP. */
export interface Blocking {
  /** The slot that routes the command, if it waits on one server. */
  readonly slot?: number;
  /** Returns its keys, perhaps among its other arguments. */
  listNames?(): readonly Buffer[];
  /** Implements CLIENT UNBLOCK. `callback` receives whether the command was unblocked, possibly synchronously. */
  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void;
  /** Ends the command with an error reply, unless it has already got its result. Not every command supports this. */
  fail?(error: Buffer): void;
  /** Abandons the command without a reply, because the client has disconnected. */
  cancel(): void;
}

/** The place of a reply among a client's others. */
export interface ReservedReply {
  /** Counts memory that is kept for the reply toward the client's output limits, which may close the client. */
  hold(bytes: number): void;
  /**
   * Supplies the reply, which must not be modified afterwards. A block is taken over. It must be no error, and be
   * supplied while a backend delivers a reply, after which the output is written.
   */
  fill(reply: Buffer | Block): void;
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
  /** The keys that are watched on all shards, as Latin-1. */
  readonly keys: readonly string[];
  /** Like `slots`, with those on other shards. */
  listSlots(): number[];
  /** Ends the watch on all shards, and resolves with `false` if a key may have changed. */
  check(): Promise<boolean>;
  /** Resolves with `false` if a key is known to have changed. The watch goes on. */
  peek(): Promise<boolean>;
  /** Makes EXEC fail, because the server no longer watches the keys. */
  invalidate(): void;
  setProtocol(protocol: 2 | 3): void;
  /** Releases the connection. `isClean` means that it has no watched keys left. */
  end(isClean: boolean): void;
  /** Closes the connection instead of releasing it for reuse. */
  cancel(): void;
}

/** The state, input and output of a client. `Client` adds its context. */
export interface ClientBase extends Waiting, ReplySink {
  /** Identifies the client to backend connections, so that its commands stay in order if they are resent. */
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** Measures the client's commands for the traffic statistics. */
  readonly meter: ClientMeter;
  /** Position in the event loop's client list. Only that list may set it. */
  listIndex: number;
  /** The client's address as "host:port", or "?:0" after it has disconnected. */
  readonly peer: string;
  /** The current blocking command. While it is set, input is still read to detect a disconnect, but not executed. */
  blocked: Blocking | null;
  /** The progress of the current command through the plugins, until it has been executed. */
  pluginCall: PluginCall | null;
  /** Shows the client's replies to plugins and diagnostics channels. `null` unless one of them waits for a reply. */
  tap: ReplyTap | null;
  /** True while CLIENT REPLY drops the output. */
  readonly dropsReplies: boolean;
  /** Sizes of the unprocessed input and of the unsent output. */
  readonly inputBytes: number;
  readonly outputBytes: number;
  /** How much of the current reply has arrived. It counts toward the output limits even if it has been sent. */
  readonly replyBytes: number;
  readonly isClosed: boolean;
  /** True if the client has closed its side after waiting in vain. See `backend/abandoned-writes.ts`. */
  readonly hasGivenUp: boolean;
  /** True if the client has had no traffic for long enough to time out. */
  readonly isSilent: boolean;
  /** True if the connection will close after its pending replies. */
  readonly isEnding: boolean;
  /** Number of replies that the client is waiting for. */
  readonly pendingReplies: number;
  /** While replies are pending: the connection that owes all of them, if one does. */
  readonly onlyBackend: BackendConnection | null;
  /** The value of `DataLoop.runningMs` when the client last sent data. */
  activeMs: number;
  /** Set whenever the client sends data. A shutdown clears it to find out whether the client has stopped sending. */
  hasNewInput: boolean;
  /**
   * Returns this client's connection to a server. It changes only while no replies are pending, so that commands
   * run in order.
   * @param slot The command's slot, or `SLOT_NONE`. See `BackendGroup.getQueue`.
   */
  getBackend(group: BackendGroup, slot: number): BackendConnection;
  /** Like `getBackend`, for any binding. Commands with different bindings are not ordered. */
  getBackendIn(group: BackendGroup, slot: number, binding: Binding): BackendConnection;
  /**
   * Sends the `count` commands in `bytes[start, end)` to a server. Returns `false` if it is known to be
   * unreachable. Only for `forwardOver`: the replies would pass those that wait for a redirected command.
   * @param mayRunLua `false` promises that none of the commands runs Lua, which saves searching them for scripts.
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
  /** Keeps the place of a reply that the proxy produces later. Unlike with `deferReply`, the next commands run meanwhile. */
  reserveReply(): ReservedReply;
  /** Makes the replies that are sent or expected until `endSplit` the parts of one reply. */
  beginSplit(merger: ReplyMerger): void;
  endSplit(): void;
  /** True while the reply to a split command is pending. */
  readonly hasSplits: boolean;
  /** Makes the next command wait for the pending replies. This is free unless that command arrives before them. */
  holdInput(): void;
  /** Parks the client until its pipeline window has room for command `id`. Replies must be pending. */
  parkForWindow(id: number): void;
  /** If reading is paused, looks for the client's EOF in up to `bytesMax` of waiting input. */
  readAhead(bytesMax: number): void;
  /**
   * True if no reply is pending and `holdInput` has never delayed the client, so that it probably does not pipeline.
   */
  readonly isAlone: boolean;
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
   * Turns replies on or off, or resets them to the default. Only 'on' cancels skipping the current command's reply.
   * No other replies may be pending.
   */
  setReplies(mode: 'on' | 'off' | 'reset'): void;
  /** Drops the reply to the next command, unless replies are off. No replies may be pending. */
  skipNextReply(): void;
  /** Drops all replies until `endSkip`, for the command that follows CLIENT REPLY SKIP. */
  beginSkip(): void;
  endSkip(): void;
  /** Transforms the reply to the current command once it is complete. No replies may be pending. */
  changeReply(change: (reply: Buffer) => Buffer): void;
  /** Cancels `changeReply`, e.g. because the command will be dispatched again. */
  endChange(): void;
  /** Closes the connection at once, without its pending replies. */
  destroy(): void;
}
