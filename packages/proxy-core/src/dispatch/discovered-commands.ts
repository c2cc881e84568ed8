import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, RespProtocolError, type RespValue } from '@undermoon/resp';
import { err, type Logger } from '@undermoon/runtime';
import { HIDDEN_WITH_UPSTREAM, needsDiscovery } from '../protocol/command-names.ts';
import { renderCommandList } from '../protocol/command-reply.ts';
import {
  isCommandName,
  type DiscoveredByName,
  type DiscoveredCommand,
  parseCommandInfo,
  withCommandName,
} from '../protocol/discovered-command.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client, ProxyContext, ServerCommands } from '../request/context.ts';
import type { Routes } from '../request/routes.ts';
import { LONGER_WAIT_FACTOR, startBriefWait } from '../backend/brief-wait.ts';
import { ReplyText } from '../backend/reply-text.ts';
import { decodeValue } from '../protocol/decode-value.ts';
import { isRejected } from '../sockets/is-rejected.ts';

/** How long an unknown name stays cached. A server may load a module that provides it later. */
const UNKNOWN_TTL_MS = 10_000;
/** The pause after two failed lookups in a row. It makes a waiting command fail instead of starting another one. */
const RETRY_MS = 100;
const LIST = encodeCommand(['COMMAND', 'LIST']);

/**
 * Caches what the servers say about module commands and the optional ones of the command table. A name is looked
 * up on first use, and all names when a client lists the commands. The cache is cleared when the connection is
 * lost, because the server may restart with another version.
 */
export class DiscoveredCommands implements ServerCommands {
  /** The ids of the built-in commands that COMMAND does not list. */
  readonly hidden: ReadonlySet<number>;
  /** Limits the number of known and of unknown names. 0 disables discovery. */
  readonly #max: number;
  readonly #logger: Logger;
  /** The commands of plugins, which are always known. */
  readonly #custom: readonly DiscoveredCommand[];
  /** The descriptions of the commands that a server or a plugin has, by lowercase name. */
  readonly #known = new Map<string, DiscoveredCommand>();
  /** Names that no server knows, each with the `DataLoop.nowMs` at which its entry expires. */
  readonly #unknown = new Map<string, number>();
  /** The cached replies to COMMAND in RESP2 and RESP3. Reset to `null` whenever a name is stored. */
  readonly #lists: (Buffer | null)[] = [null, null];
  /** The reply that a parked client is waiting for, kept until its command is dispatched again. */
  readonly #replies = new WeakMap<Client, { request: Buffer; reply: RespValue | null }>();
  /**
   * True once a server has answered COMMAND LIST, so that `discoverAll` has nothing to do. A failed lookup clears it.
   */
  #isComplete = false;
  #hasLoggedFull = false;
  /** True if the last lookup got no usable reply. */
  #hasFailed = false;
  /** No lookup is sent before this `DataLoop.runningMs`. See `RETRY_MS`. */
  #retryAtMs = -Infinity;

  constructor(
    options: ProxyContext['options'],
    logger: Logger,
    custom: readonly DiscoveredCommand[],
  ) {
    this.hidden = options.upstream === null ? new Set() : HIDDEN_WITH_UPSTREAM;
    this.#max = options.discoveredCommandsMax;
    this.#logger = logger;
    this.#custom = custom;
    this.#clear();
  }

  get byName(): DiscoveredByName {
    return this.#known;
  }

  /** Returns the command, `null` if no server knows it, or `undefined` if it has to be looked up. */
  find(name: string, nowMs: number): DiscoveredCommand | null | undefined {
    const cached = this.#known.get(name);
    if (cached !== undefined) return cached;
    if (this.#max === 0 || !isCommandName(name)) return null;
    return (this.#unknown.get(name) ?? 0) > nowMs ? null : undefined;
  }

  /**
   * Looks up `names` on the servers and calls `done` asynchronously. Returns `false`, without calling `done`, if
   * nothing was sent.
   */
  discover(context: ProxyContext, names: readonly string[], done: () => void): boolean {
    const missing = names.filter((name) => this.find(name, context.loop.nowMs) === undefined);
    if (missing.length === 0) return false;
    const command = encodeCommand(['COMMAND', 'INFO', ...missing]);
    return this.#lookUp(context, command, done, (reply) => {
      const found = parseCommandInfo(reply);
      missing.forEach((name, i) => this.#store(name, found[i] ?? null, context.loop.nowMs));
    });
  }

  /** Like `discover`, for all commands that the servers know and the proxy does not. */
  discoverAll(context: ProxyContext, done: () => void): boolean {
    if (this.#isComplete || this.#max === 0) return false;
    const names = new Set<string>();
    // Clients list the commands when they connect. If no server replies in time, they get those known so far.
    let end = done;
    const discoverNames = (): void => {
      if (!this.discover(context, [...names], () => end())) end();
    };
    const isSent = this.#lookUp(context, LIST, discoverNames, (reply) => {
      this.#isComplete = true;
      for (const item of reply.type === 'array' ? reply.items : []) {
        const name = item.type === 'bulk' ? item.value.toString('latin1').toLowerCase() : '';
        // Skip subcommands, which are listed as "command|subcommand", and names for which the command table suffices.
        const isKnown = name.includes('|') || !needsDiscovery(Buffer.from(name));
        if (!isKnown && names.size < this.#max) names.add(name);
      }
    });
    const { clock, options } = context;
    // From here on, `done` is called once: by `end` or at the timeout, whichever comes first.
    if (isSent) end = startBriefWait(clock, this, options.briefWaitMs * LONGER_WAIT_FACTOR, done);
    return isSent;
  }

  /**
   * Removes and returns the reply to the client's last `query`. Returns `null` if no server replied, or `undefined` if
   * the client has yet to query `request`.
   */
  takeReply(client: Client, request: Buffer): RespValue | null | undefined {
    const cached = this.#replies.get(client);
    this.#replies.delete(client);
    return cached?.request.equals(request) === true ? cached.reply : undefined;
  }

  /**
   * Sends `request` to the servers, keeps the reply for `takeReply`, and then resumes the client, which the caller must
   * park (suspend). Returns `false` if nothing could be sent.
   */
  query(client: Client, request: Buffer): boolean {
    let best: RespValue | null = null;
    const done = (): void => {
      this.#replies.set(client, { request, reply: best });
      client.unpark();
    };
    return this.#queryServers(client.context, request, done, (reply) => {
      // Prefer the reply of a server that knows the command to an error from one that does not.
      if (best === null || best.type === 'error') best = reply;
    });
  }

  /** Returns the cached reply to COMMAND, which must not be modified. */
  commandList({ loop }: ProxyContext, protocol: 2 | 3): Buffer {
    // With nothing to add or hide, the list of built-in commands will do.
    if (this.#known.size + this.hidden.size === 0) return loop.commandList(protocol);
    return (this.#lists[protocol - 2] ??= renderCommandList(protocol, this));
  }

  /**
   * Caches one server's answer for a name. `null` means unknown, and does not override a server that knows the command.
   */
  #store(name: string, command: DiscoveredCommand | null, nowMs: number): void {
    this.#lists.fill(null);
    if (command !== null && this.#known.size - this.#custom.length < this.#max) {
      this.#unknown.delete(name);
      this.#known.set(name, withCommandName(command, name));
      return;
    }
    if (command !== null && !this.#hasLoggedFull) {
      this.#hasLoggedFull = true;
      this.#logger.warn(
        { command: name, max: this.#max },
        'too many discovered commands; treating command as unknown',
      );
    }
    if (this.#known.has(name)) return;
    if (this.#unknown.size >= this.#max) this.#unknown.clear();
    this.#unknown.set(name, nowMs + UNKNOWN_TTL_MS);
  }

  /** Like `#queryServers`, but an error such as BUSY counts as no reply, because it must not be cached. */
  #lookUp(
    context: ProxyContext,
    command: Buffer,
    done: () => void,
    onReply: (reply: RespValue) => void,
  ): boolean {
    if (context.loop.runningMs < this.#retryAtMs) return false;
    const isRetry = this.#hasFailed;
    let hasReply = false;
    const finish = (): void => {
      this.#hasFailed = !hasReply;
      this.#isComplete &&= hasReply;
      if (!hasReply && isRetry) this.#retryAtMs = context.loop.runningMs + RETRY_MS;
      done();
    };
    return this.#queryServers(context, command, finish, (reply) => {
      if (!isUsable(reply)) return;
      hasReply = true;
      onReply(reply);
    });
  }

  /**
   * Sends a command to each server, and calls `done` when all have replied, or when one has and the others are late.
   * @returns `false`, without calling `done`, if nothing could be sent.
   */
  #queryServers(
    context: ProxyContext,
    command: Buffer,
    done: () => void,
    onReply: (reply: RespValue) => void,
  ): boolean {
    const { clock, options } = context;
    // `unanswered` counts the servers that have not replied, and `awaited` those of them that are not late yet.
    let [unanswered, awaited, hasReply, isDone] = [0, 0, false, false];
    const check = (): void => {
      if (isDone || (hasReply ? awaited : unanswered) > 0) return;
      isDone = true;
      done();
    };
    for (const { address } of getServersToQuery(context)) {
      const control = this.#getControlConnection(context, address);
      const sink = new ReplyText((text) => {
        // `text` is `null` if the reply was lost.
        const reply = text === null || isDone ? null : parseReplyText(text);
        if (reply !== null) onReply(reply);
        hasReply ||= reply !== null && isUsable(reply);
        unanswered--;
        end();
        check();
      });
      if (!control.send(sink, command)) continue;
      unanswered++;
      awaited++;
      // The callback runs once: when `end` reports the reply, or when the server is late.
      const end = startBriefWait(clock, control, options.briefWaitMs, () => {
        awaited--;
        check();
      });
    }
    return unanswered > 0;
  }

  /** Returns the connection for the proxy's own commands to a server. Its loss clears the cache. */
  #getControlConnection({ dedicated }: ProxyContext, address: NodeAddress): BackendConnection {
    const control = dedicated.control(address);
    control.onLost = () => this.#clear();
    return control;
  }

  #clear(): void {
    this.#known.clear();
    for (const command of this.#custom) this.#known.set(command.name, command);
    this.#unknown.clear();
    this.#lists.fill(null);
    this.#isComplete = false;
    this.#hasLoggedFull = false;
  }
}

/** Returns the local servers or, if there are none, another proxy, which queries its own. */
function getServersToQuery({ servers, table }: Routes): readonly BackendGroup[] {
  const own = servers.slice(0, table.peerStart);
  return own.length > 0 ? own : servers.slice(0, 1);
}

/**
 * Checks whether a reply is a final answer, including "unsupported" or "not allowed", as opposed to a temporary error
 * such as BUSY.
 */
function isUsable(reply: RespValue): boolean {
  return reply.type !== 'error' || isRejected(err('ERROR_REPLY', reply.value));
}

/** Decodes a reply. Returns `null` if it is malformed or was truncated. */
function parseReplyText(text: string): RespValue | null {
  try {
    return decodeValue(Buffer.from(`${text}\r\n`, 'latin1')) ?? null;
  } catch (error) {
    if (error instanceof RespProtocolError) return null;
    throw error;
  }
}
