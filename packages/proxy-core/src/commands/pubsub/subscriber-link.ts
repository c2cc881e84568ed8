import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import { encodeCommand, getReplyItems, MALFORMED, ValueDecoder } from '@undermoon/resp';
import { RequestQueue } from './request-queue.ts';
import { FrameSplitter } from './frame-splitter.ts';
import {
  convertPush,
  MessageParts,
  parseSubscriptionCommand,
  readMessage,
  getSubscriptionCommand,
} from './pubsub-frames.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import { type BackendEndpoint, getConnectTarget } from '../../backend/backend-endpoint.ts';
import {
  BackendHandshake,
  logHandshakeFailure,
  MASTER_CHECK,
} from '../../backend/backend-handshake.ts';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import type { BackendTimeouts } from '../../backend/backend-timeouts.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import type { ConnectHandler, Transport } from '../../sockets/transport.ts';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';
import { STEP_COST } from '../../event-loop/turn-budget.ts';

/** The handshake command for another proxy. It restricts the link to messages published on that proxy's own servers. */
const LINK_COMMAND: readonly string[] = ['UMCTL', 'PUBSUB', 'LINK'];
/** Maximum number of channels or patterns in one command to another proxy. */
const BATCH_NAMES_MAX = 256;
const BACKOFF_EXPONENT_MAX = 6;
/** A connection that fails sooner than this is reopened with backoff rather than immediately. */
const STABLE_AFTER_MS = 1000;

export interface LinkOptions extends BackendEndpoint {
  readonly address: NodeAddress;
  readonly connectTimeoutMs: number;
  /**
   * The limits for silence. After `replyMs` without data, the link sends PING. It fails if a reply is missing for
   * `giveUpMs`, or for `deadlines.linkSilentMs` where another proxy would have answered at once.
   */
  readonly timeouts: BackendTimeouts;
  /** The initial reconnect delay. Except for a local server, it doubles after each failed attempt, at most six times. */
  readonly retryDelayMs: number;
  /** The size above which a message is dropped. */
  readonly messageBytesMax: number;
  readonly logger: Logger;
}

/** A channel or pattern to subscribe to. */
export interface TopicName {
  readonly kind: TopicKind;
  readonly name: string;
}

export interface LinkOwner {
  /** Called on every (re)connect. The owner must call `setSubscribed` for each topic that it needs. */
  onReady(link: SubscriberLink): void;
  /** Called for each message. `span` locates the message and its parts in `bytes`. */
  onMessage(link: SubscriberLink, bytes: Buffer, span: MessageSpan): void;
  /** Called when the server ends a subscription, or answers it with an error that may pass, such as MOVED. */
  onEnded(link: SubscriberLink, topic: TopicName): void;
  /**
   * Called when the server does not allow or support a subscription.
   * @param error `null` if its command had several names, so that another one may be the cause.
   */
  onRejected(link: SubscriberLink, topic: TopicName, error: string | null): void;
  /** Called when a message exceeded the size limit and was dropped. */
  onDropped(link: SubscriberLink): void;
  /** Called when an established connection is lost. */
  onLost(link: SubscriberLink): void;
}

export interface MessageSpan {
  readonly start: number;
  readonly end: number;
  readonly parts: MessageParts;
}

type Command = (string | Buffer)[];

interface SubscriptionRequest extends TopicName {
  /** True to subscribe, and false to unsubscribe. */
  readonly isOn: boolean;
  /** The command that carries this request. Requests that were joined into one command share the array. */
  readonly args: Command;
}

/**
 * | state      | on connect | on handshake | on loss    | on tick                   |
 * |------------|------------|--------------|------------|---------------------------|
 * | connecting | handshake  | -            | down       | -                         |
 * | handshake  | -          | ready        | down       | down on timeout           |
 * | ready      | -          | -            | connecting | PING; down if no reply    |
 * | down       | -          | -            | -          | connecting after backoff  |
 * | closed     | -          | -            | -          | -                         |
 */
type State = 'connecting' | 'handshake' | 'ready' | 'down' | 'closed';

/**
 * A subscriber connection to one Redis server or to another proxy, shared by the clients of an event loop. It
 * reconnects by itself, but does not remember its subscriptions: the owner repeats them in `onReady`.
 */
export class SubscriberLink implements ConnectHandler, TurnFlush {
  readonly options: LinkOptions;
  /** The number of topics that need this link. The owner maintains it, and `idleSinceMs`. */
  topicCount = 0;
  /** When the link was last needed by a topic, in `loop.nowMs` time. */
  idleSinceMs = 0;
  /** True while clients can publish on the other side. The owner maintains it. */
  isActive = true;
  /** True for a replica that is about to be promoted. Until then, it only repeats the messages of its master. */
  isMuted: boolean;
  /** True once a connection, or an attempt to connect, has failed. */
  hasBeenDown = false;
  readonly #loop: DataLoop;
  readonly #owner: LinkOwner;
  readonly #parts = new MessageParts();
  readonly #decoder = new ValueDecoder();
  #state: State = 'down';
  /** `null` in the states `down` and `closed`. */
  #transport: Transport | null = null;
  /** Set only in the state `handshake`. */
  #handshake: BackendHandshake | null = null;
  #splitter: FrameSplitter;
  /** The commands that are written together at the end of this event loop turn. */
  #unsent: Command[] = [];
  /** Input that waits for a later turn of the event loop. Reading is paused meanwhile. */
  #deferred: Buffer | null = null;
  /** The requests that await a confirmation, one for each channel or pattern. */
  readonly #pending = new RequestQueue<SubscriptionRequest>();
  /** The requests that the server has rejected because of a slow script, by topic. They are sent again. */
  readonly #retries = new Map<string, SubscriptionRequest>();
  /** True from a failure until the link is ready or `retryNow` is called. Subscribers do not wait for it meanwhile. */
  #hasFailed = false;
  /** True if a handshake was rejected since the link was last ready, so that repeats are not logged. */
  #isRejected = false;
  /** The number of consecutive failures, up to `BACKOFF_EXPONENT_MAX`. */
  #failures = 0;
  /** When to reconnect in the state `down`, in `loop.nowMs` time. */
  #retryAtMs = 0;
  /** When the last handshake completed, in `loop.nowMs` time. */
  #readySinceMs = 0;
  /**
   * When the current silence began: the last read, connect or PING. It is in `loop.runningMs` time, which stops while
   * the event loop is stalled.
   */
  #lastReadMs = 0;
  /** True while a PING awaits its reply. */
  #isPinged = false;
  /** The callback of `flush`, and the number of replies to PING that it still needs. */
  #flush: { readonly done: (isComplete: boolean) => void; pongCount: number } | null = null;
  /** The password of `expiringLogin` that was sent last. */
  #password: string | undefined;

  constructor(loop: DataLoop, options: LinkOptions, owner: LinkOwner, isMuted: boolean) {
    this.isMuted = isMuted;
    this.#loop = loop;
    this.options = options;
    this.#owner = owner;
    this.#splitter = this.#newSplitter();
    this.#connect();
  }

  get #isDown(): boolean {
    return this.#state === 'down';
  }

  get isReady(): boolean {
    return this.#state === 'ready';
  }

  /**
   * Subscribes or unsubscribes on the server. Does nothing while disconnected, because the owner resubscribes in
   * `onReady`.
   */
  setSubscribed(topic: TopicName, isOn: boolean, isAlone = false): void {
    if (this.#state !== 'ready') return;
    const { kind, name } = topic;
    const command = getSubscriptionCommand(kind, isOn).toUpperCase();
    // Consecutive names for another proxy are joined into one command, because that proxy needs a round trip to its
    // servers for each command, while the later subscriptions wait.
    const mayJoin = this.options.kind.isProxy && kind !== 'shard' && !isAlone;
    const last = this.#unsent.at(-1);
    const args =
      mayJoin && last?.[0] === command && last.length <= BATCH_NAMES_MAX ? last : [command];
    if (args !== last) this.#write(args);
    args.push(Buffer.from(name, 'latin1'));
    this.#pending.add({ kind, name, isOn, args });
  }

  /** Repeats a subscription in a command of its own. Pending calls of `awaitConfirmations` wait for it too. */
  resubscribeAlone(topic: TopicName): void {
    this.setSubscribed(topic, true, true);
    this.#pending.begin();
  }

  /**
   * Calls `done` asynchronously once the server has confirmed all pending requests or proved unreachable.
   * @returns `false`, without calling `done`, if there is nothing to wait for.
   */
  awaitConfirmations(done: () => void): boolean {
    if (this.#state === 'ready') {
      if (this.#pending.pendingCount === 0) return false;
      this.#pending.awaitPending(done);
      return true;
    }
    const isConnecting = this.#state === 'connecting' || this.#state === 'handshake';
    if (!isConnecting || this.#hasFailed) return false;
    // Wait for the subscriptions that the owner will make in `onReady`.
    this.#pending.awaitBegin(done);
    return true;
  }

  /**
   * Calls `done` with `true` once the messages of the commands that the other side has received have arrived, or with
   * `false` if the link is or goes down. That takes two round trips, because a server reads its connections in any order.
   */
  flush(done: (isComplete: boolean) => void): void {
    if (this.#state !== 'ready') return done(false);
    this.#flush = { done, pongCount: this.#isPinged ? 3 : 2 };
    if (!this.#isPinged) this.#ping();
  }

  /** Skips the backoff, so that `awaitConfirmations` waits for a new attempt to connect. */
  retryNow(): void {
    this.#hasFailed = false;
    if (this.#state === 'down') this.#connect();
  }

  /** Reconnects after the backoff, repeats requests that got BUSY, and detects a silent connection. */
  tick(): void {
    const { runningMs } = this.#loop;
    if (this.#state === 'down' && this.#loop.nowMs >= this.#retryAtMs) this.#connect();
    if (this.#state !== 'handshake' && this.#state !== 'ready') return;
    if (this.#state === 'ready') this.#renewLogin();
    // Reading is paused, so silence says nothing about the server.
    if (this.#deferred !== null) return;
    // A request in flight may supersede a rejected one.
    if (this.#pending.pendingCount === 0)
      for (const request of this.#retries.values()) this.setSubscribed(request, request.isOn);
    const idleMs = runningMs - this.#lastReadMs;
    const { timeouts, kind } = this.options;
    if (idleMs < timeouts.replyMs) return;
    if (this.#state === 'handshake' || this.#isPinged || this.#pending.pendingCount > 0) {
      // A local server may just be busy. It publishes nothing in that state, so waiting longer loses no messages.
      // Another proxy replies to PING itself, but confirms a subscription only after its server has.
      const isPrompt = kind.isAlwaysResponsive && this.#pending.pendingCount === 0;
      const limitMs = isPrompt ? timeouts.deadlines.linkSilentMs : timeouts.giveUpMs;
      if (idleMs >= limitMs) this.#fail();
    } else this.#ping();
  }

  #ping(): void {
    this.#isPinged = true;
    this.#lastReadMs = this.#loop.runningMs;
    this.#write(['PING']);
  }

  #onPong(): void {
    this.#isPinged = false;
    if (this.#flush === null) return;
    if (--this.#flush.pongCount > 0) this.#ping();
    else this.#endFlush(true);
  }

  #endFlush(isComplete: boolean): void {
    const flush = this.#flush;
    this.#flush = null;
    flush?.done(isComplete);
  }

  destroy(): void {
    this.#state = 'closed';
    this.#drop();
  }

  onConnect(transport: Transport): void {
    if (this.#transport !== transport) return;
    const { logins, kind, isExternal, expiringLogin } = this.options;
    this.#password = expiringLogin?.password;
    // `MASTER_CHECK` fails on a replica, which would repeat the messages that arrive on its master's link.
    const serverCommand = isExternal === true || this.isMuted ? ['PING'] : MASTER_CHECK;
    const handshake = new BackendHandshake(
      // A RESP2 subscriber cannot send AUTH.
      expiringLogin ? 3 : 2,
      logins(),
      kind.isProxy ? LINK_COMMAND : serverCommand,
      // The command above is not optional: an error reply fails the handshake.
      false,
      // Sends CLIENT NO-EVICT ON to a server.
      { avoidsEviction: !kind.isProxy },
    );
    this.#lastReadMs = this.#loop.runningMs;
    this.#state = 'handshake';
    this.#handshake = handshake;
    transport.write(handshake.bytes);
  }

  onBytes(buffer: Buffer, length: number): void {
    this.#lastReadMs = this.#loop.runningMs;
    if (this.#handshake !== null) {
      if (!this.#onHandshakeBytes(this.#handshake, buffer.subarray(0, length))) this.#fail();
      return;
    }
    const splitter = this.#splitter;
    // New input queues up behind deferred input. If a frame closes the connection, the splitter is replaced, and the
    // rest of the input is dropped.
    const end = this.#deferred === null ? splitter.push(buffer, length) : 0;
    if (end === MALFORMED) this.#fail();
    else if (end < length && splitter === this.#splitter) this.#defer(buffer.subarray(end, length));
  }

  // Cold path: only while the event loop is overloaded.
  #defer(bytes: Buffer): void {
    const transport = this.#transport;
    const earlier = this.#deferred;
    this.#deferred = Buffer.concat(earlier === null ? [bytes] : [earlier, bytes]);
    if (earlier !== null) return;
    transport?.pause();
    // Continue when Pub/Sub gets its next time slice.
    this.#loop.budget.defer(this.#loop.budget.pushes, () => {
      const deferred = this.#deferred;
      if (transport !== this.#transport || deferred === null) return;
      this.#deferred = null;
      transport?.resume();
      this.onBytes(deferred, deferred.length);
    });
  }

  onDrain(): void {}

  onEnd(): void {
    this.#fail();
  }

  onClose(): void {
    if (this.#transport !== null) this.#fail();
  }

  flushTurn(): void {
    const unsent = this.#unsent.splice(0).map((args) => encodeCommand(args));
    if (this.#state === 'ready' && unsent.length > 0) this.#transport?.write(Buffer.concat(unsent));
  }

  // Cold path: once per tick.
  /** Logs in again if the expiring password has been replaced since it was sent. */
  #renewLogin(): void {
    const login = this.options.expiringLogin;
    if (!login || login.password === this.#password) return;
    this.#password = login.password;
    this.#write(['AUTH', login.username ?? 'default', login.password]);
  }

  #newSplitter(): FrameSplitter {
    return new FrameSplitter(this.options.messageBytesMax, {
      onFrame: (bytes, start, end) => this.#onFrame(bytes, start, end),
      // Each message can have thousands of subscribers, so stop when the time slice for Pub/Sub is used up.
      shouldYield: () => this.#loop.budget.isSpent(this.#loop.budget.pushes),
      onDropped: () => this.#owner.onDropped(this),
    });
  }

  #write(args: Command): void {
    if (this.#unsent.length === 0) this.#loop.flushAtTurnEnd(this);
    this.#unsent.push(args);
  }

  #connect(): void {
    this.#state = 'connecting';
    this.#transport = this.#loop.connect(getConnectTarget(this.options), this);
  }

  /** Returns `false` if the handshake was rejected. */
  #onHandshakeBytes(handshake: BackendHandshake, bytes: Buffer): boolean {
    if (!handshake.accept(bytes)) {
      if (!this.#isRejected && !handshake.isPremature)
        logHandshakeFailure(this.options, handshake.failureReason);
      this.#isRejected = true;
      return false;
    }
    if (handshake.isDone) this.#becomeReady();
    return true;
  }

  #becomeReady(): void {
    this.#handshake = null;
    this.#isRejected = false;
    this.#hasFailed = false;
    this.#failures = 0;
    this.#readySinceMs = this.#loop.nowMs;
    this.#state = 'ready';
    this.#owner.onReady(this);
    // Those who have waited for the connection now wait for the subscriptions just made.
    this.#pending.begin();
  }

  #onFrame(bytes: Buffer, start: number, end: number): void {
    if (this.#state !== 'ready') return;
    // Even a message that reaches no client takes time, above all a keyspace notification.
    this.#loop.budget.charge(STEP_COST);
    // A RESP3 push becomes a RESP2 array, which is the only form that is parsed.
    convertPush(bytes, start);
    if (readMessage(bytes, start, this.#parts)) {
      this.#owner.onMessage(this, bytes, { start, end, parts: this.#parts });
    } else if (!this.#onReply(bytes.subarray(start, end))) this.#fail();
  }

  // Cold path: once per subscription.
  /** Handles a frame that is not a message. Returns `false` if it is unexpected. */
  #onReply(frame: Buffer): boolean {
    this.#decoder.push(frame);
    const value = this.#decoder.next();
    if (value?.type === 'error') return this.#onError(value.value);
    const items = getReplyItems(value);
    const [first, second] = items.map((item) => (item.type === 'bulk' ? item.value : null));
    // PING gets +PONG, or an array in RESP2 subscriber mode. The +OK for a renewed login also ends up here.
    if (value?.type === 'simple' || first?.toString() === 'pong') {
      this.#onPong();
      return true;
    }
    const confirmation = parseSubscriptionCommand(first?.toString() ?? '');
    if (confirmation === null) return false;
    const name = second?.toString('latin1') ?? '';
    const request = this.#pending.head;
    if (
      request?.kind === confirmation.kind &&
      request.isOn === confirmation.isOn &&
      request.name === name
    ) {
      this.#retries.delete(getTopicKey(request));
      this.#pending.shift();
      return true;
    }
    // The server unsubscribes from a shard channel on its own when the slot migrates.
    if (confirmation.kind !== 'shard' || confirmation.isOn) return false;
    this.#owner.onEnded(this, { kind: 'shard', name });
    return true;
  }

  /** Attributes an error reply to the AUTH, PING or subscription that caused it. Returns `false` if there is none. */
  #onError(text: string): boolean {
    // The AUTH of `#renewLogin` has failed. The previous login stays in effect.
    if (text.startsWith('WRONGPASS')) return true;
    const isBusy = text.startsWith('BUSY ');
    // PING is sent only while nothing is pending, so its reply comes first.
    if (isBusy && this.#isPinged) {
      this.#onPong();
      return true;
    }
    const request = this.#pending.head;
    if (request === undefined) return false;
    const { address, logger } = this.options;
    this.#retries.delete(getTopicKey(request));
    if (isBusy) this.#retries.set(getTopicKey(request), request);
    else if (request.isOn) {
      // Other errors pass, such as MOVED after a switchover.
      const isFinal = isRejected({ ok: false, code: 'ERROR_REPLY', message: text });
      logger[isFinal ? 'warn' : 'info']({ address, reason: text }, 'server rejected subscription');
      if (isFinal) this.#owner.onRejected(this, request, request.args.length === 2 ? text : null);
      else this.#owner.onEnded(this, request);
    }
    this.#pending.shift();
    // One error rejects all names of a command.
    return this.#pending.head?.args !== request.args || this.#onError(text);
  }

  #fail(): void {
    if (this.#state === 'closed') return;
    const { nowMs } = this.#loop;
    const wasReady = this.#state === 'ready';
    const wasStable = wasReady && nowMs - this.#readySinceMs >= STABLE_AFTER_MS;
    this.#state = 'down';
    this.#hasFailed = true;
    this.hasBeenDown = true;
    // A local server that is being promoted rejects the link, and gets messages as soon as it is a master.
    const isLocal = !this.options.kind.isProxy && this.options.isExternal !== true;
    this.#retryAtMs = nowMs + this.options.retryDelayMs * (isLocal ? 1 : 2 ** this.#failures);
    this.#failures = Math.min(this.#failures + 1, BACKOFF_EXPONENT_MAX);
    this.#drop();
    if (wasReady) this.#owner.onLost(this);
    // Reconnect immediately, because messages published in the meantime are lost.
    if (wasStable && this.#isDown) this.#connect();
  }

  /** Closes the socket, resets the state of the connection, and releases everyone who awaits confirmations. */
  #drop(): void {
    const transport = this.#transport;
    this.#transport = null;
    this.#handshake = null;
    this.#splitter = this.#newSplitter();
    this.#unsent = [];
    this.#deferred = null;
    this.#isPinged = false;
    transport?.destroy();
    this.#retries.clear();
    this.#pending.clear();
    this.#endFlush(false);
  }
}

function getTopicKey({ kind, name }: TopicName): string {
  return `${kind} ${name}`;
}
