// Takes an authorized command through the plugins and the diagnostics channels.
//
// Invariant: hooks run once per command. A command that has to wait stays in the client's input and is dispatched
// again. Until it is done, `client.pluginCall` keeps its progress and `SLOW_PATH.PLUGIN` keeps it off the fast path.
// Everything that happens later, such as CLIENT PAUSE, redirections and resending, is below this layer.
//
// A call (`PluginCall`) is one command's way through the hooks. Its `decision` is set once the command has been
// rejected or answered. The tap (`ReplyTap`) matches the client's output to the calls that observe replies. It does so
// by counting, so while a tap is attached, every command must announce its reply with `expect`; `null` means
// unobserved.
//
// A custom command is one that a plugin defines. A command that the command table lacks has a negative id, and its
// `type.info` comes from a server or a plugin.
import {
  COMMAND_FLAG,
  COMMAND_ID,
  copyArgs,
  hasFlag,
  isArityOk,
  lookupCommand,
  readLowerCaseArg,
  resolveCommand,
  resolveSubcommand,
  UNKNOWN_SUBCOMMAND,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { isThenable } from '../plugins/hook-result.ts';
import { isServiceProbe } from '../auth/authorize.ts';
import { reportOperatorLogin } from '../request/login-delay.ts';
import { reportDenial } from '../commands/local/report-denial.ts';
import { SUBSCRIPTIONS } from '../commands/pubsub/pubsub-commands.ts';
import { queueLocal } from '../commands/transactions/queue-commands.ts';
import { abandon } from '../commands/transactions/transaction-commands.ts';
import { isUnservedName } from '../forwarding/discovered-lookup.ts';
import { parkForTable } from '../forwarding/park-for-table.ts';
import { type CommandType, LazyCommand } from '../plugins/command.ts';
import { PluginCall } from '../plugins/plugin-call.ts';
import {
  type ExpectedReply,
  type ReplyObserver,
  ReplyTap,
  TransactionStep,
} from '../plugins/reply-tap.ts';
import { isDiscoveredArityOk } from '../protocol/discovered-command.ts';
import { arityReply, errorReply } from '../protocol/replies.ts';
import { createReplyBudget, tooLargeReply } from '../request/buffering-sink.ts';
import { captureClientInfo } from '../request/client-info.ts';
import type { Span } from '../request/client.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { lookupDiscoveredCommand } from './discovered-path.ts';
import { authorize, reauthorizeOrReport } from './authorize-command.ts';
import { findRedirect } from './plugin-redirects.ts';
import { deny } from './slow-path.ts';
import { validateCommand } from './validate-command.ts';

const NO_UMFORWARD = errorReply('NOPERM with plugins, only other proxies may send UMFORWARD');
const NO_QUEUED_UNSUBSCRIBE = errorReply(
  'ERR unsubscribing in MULTI is not available with plugins that read replies; send it before MULTI or after EXEC',
);
const CLOSING = errorReply('ERR the command was not run because the connection is closing');
const NOT_SET_UP = errorReply('LOADING the plugins are set up once this proxy serves a cluster');
export const TOO_LARGE: Buffer = errorReply(
  'ERR the command that a plugin created exceeds the protocol limits',
);
/** The name of an unknown command is cut off at this length. */
const NAME_LENGTH_MAX = 128;

const TRANSACTION_ENDS: ReadonlySet<number> = new Set([
  COMMAND_ID.DISCARD,
  COMMAND_ID.EXEC,
  COMMAND_ID.RESET,
]);

/** Prefixes and routes an authorized command. Returns `false` if the client was parked. */
type Execute = (client: Client, scanner: RequestScanner, span: Span) => boolean;

/** Checks whether the client's commands must go through this module. */
export function usesPlugins(client: Client): boolean {
  const { context, tap, pluginCall, session } = client;
  const { plugins } = context;
  const isUsed = plugins.hasPlugins || tap !== null || pluginCall !== null || plugins.isTracing;
  // The commands that a plugin itself sends run no hooks.
  return isUsed && !session.isPlugin;
}

/**
 * Runs the hooks for a command on the fast path.
 * @param target The index of its server.
 * @param isFirst False if earlier commands of this batch have not been forwarded yet.
 * @returns `false` if the slow path must take over, which continues with any hooks that are left.
 */
export function passesPlugins(
  client: Client,
  id: number,
  { bytes, start, end }: Span,
  target: number,
  isFirst: boolean,
): boolean {
  // Hooks are chosen by subcommand, which the fast path has not resolved.
  if (hasFlag(id, COMMAND_FLAG.HAS_SUBCOMMANDS)) return false;
  const type = client.context.plugins.getType(id);
  const isTraced = client.context.plugins.isTracing;
  // Plugins learn of the control user's login only at its first command that is not routine monitoring.
  if (client.session.isSystemUser) reportOperatorLogin(client, id);
  // Nothing observes this command, or it comes from another proxy or the control plane, for which no hooks run.
  if ((type.plugins.length === 0 && !isTraced) || client.session.isSystemUser) {
    client.tap?.expect(null);
    return true;
  }
  // A plugin's `setup` hook has not finished. The slow path waits for it.
  if (client.context.plugins.pendingSetup !== null) return false;
  const isObserved = isTraced || type.hasReplyHook;
  // A tap can be attached only while no earlier reply is outstanding. The slow path waits for that.
  if (isObserved && client.tap === null) {
    if (!isFirst || client.pendingReplies > 0 || client.dropsReplies) return false;
  }
  // `false`: a command on the fast path is never inside MULTI.
  const call = beginCall(client, type, new LazyCommand(type, bytes, start, end, false), isTraced);
  // A hook is still running, or has rewritten, answered or rejected the command.
  if (!call.isUnchanged) {
    client.session.slowPath |= SLOW_PATH.PLUGIN;
    return false;
  }
  client.pluginCall = null;
  if (isObserved) {
    call.noteServer(client.context.groups[target]?.name);
    attachTap(client).expect(call);
  } else client.tap?.expect(null);
  return true;
}

/**
 * Runs a command on the slow path.
 * @param denial The error of `authorize` for the command as the client sent it.
 * @returns `false` if the client must wait and the command will be dispatched again.
 */
export function runWithPlugins(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  denial: Buffer | null,
  execute: Execute,
): boolean {
  if (denial === null && client.pluginCall === null && !begin(client, scanner, span)) return false;
  const call = client.pluginCall;
  // No hooks run: the command is denied or invalid, or concerns no plugin or channel.
  if (call === null) {
    const error = denial ?? checkRoute(client, scanner, span.bytes);
    return send(client, { scanner, span, observer: null, error, execute });
  }
  // The user's rules may have changed while the command was waiting. That denial overrides a plugin's decision.
  if (denial !== null) {
    call.decision = { kind: 'error', bytes: denial };
    call.decidedBy = undefined;
  }
  if (!resume(client, scanner, span, call, execute)) return false;
  client.pluginCall = null;
  client.session.slowPath &= ~SLOW_PATH.PLUGIN;
  if (call.closesClient) client.endAfterReplies();
  return true;
}

/** Reports the command that the scanner has just read to the plugins, and rejects it. */
export function refuse(client: Client, scanner: RequestScanner, span: Span, error: Buffer): void {
  if (client.context.plugins.hasDenialHooks)
    reportDenial(client, copyArgs(scanner, span.bytes), error, client.pluginCall);
  deny(client, scanner, span, error);
}

/** Ends the calls of a client that has disconnected. */
export function endPluginCalls(client: Client): void {
  const { tap, pluginCall } = client;
  client.tap = null;
  client.pluginCall = null;
  tap?.end('connection closed');
  pluginCall?.end('connection closed');
}

/**
 * Starts a call if the command concerns a plugin or a diagnostics channel. Returns `false` if the client was parked.
 */
function begin(client: Client, scanner: RequestScanner, span: Span): boolean {
  const found = findType(client, scanner, span.bytes);
  if (found === 'parked') return false;
  // Plugins see neither invalid commands nor the health check UMCTL PROBE.
  if (found === null || isServiceProbe(found.id, span.bytes, scanner)) return true;
  // Without a control password, the control plane does not log in.
  const isControl = found.id === COMMAND_ID.UMCTL && client.session.port === 'control';
  const isSystem = client.session.isSystemUser || isControl;
  if (isSystem) reportOperatorLogin(client, found.id);
  const isForPlugins = !isSystem && (found.plugins.length > 0 || found.info?.isCustom === true);
  if (isForPlugins && parkForSetup(client)) return false;
  let error: Buffer | null = null;
  if (isForPlugins) {
    const isSetUp = client.context.plugins.pendingSetup === null;
    error = isSetUp ? findRedirect(client, scanner, span, found) : NOT_SET_UP;
  }
  // No hooks run for the cluster's own commands, or for a command that is redirected or comes too early.
  const type = isSystem || error !== null ? { ...found, plugins: [] } : found;
  // UMCTL carries the credentials of a cluster's users.
  const isTraced = !isSystem && type.id !== COMMAND_ID.UMCTL && client.context.plugins.isTracing;
  if (isForPlugins || isTraced || type.info?.isCustom === true) {
    client.session.slowPath |= SLOW_PATH.PLUGIN;
    const call = beginCall(client, type, createCommand(client, type, span), isTraced);
    if (error !== null) call.decision = { kind: 'error', bytes: error };
  }
  return true;
}

/** Parks the client and returns `true` while a `setup` hook is running, or may be about to get its servers. */
function parkForSetup(client: Client): boolean {
  const { plugins, loop } = client.context;
  if (plugins.pendingSetup === null) return false;
  // The proxy has no cluster yet, and may never get one. So wait only while slots are blocked for a new routing table.
  if (!plugins.isServing) return parkForTable(client);
  client.park();
  void plugins.pendingSetup.then((isSetUp) => {
    if (isSetUp) client.unpark();
    else client.destroy();
    return loop.output.flush();
  });
  return true;
}

function beginCall(
  client: Client,
  type: CommandType,
  command: LazyCommand,
  isTraced: boolean,
): PluginCall {
  const info = captureClientInfo(client);
  const call = new PluginCall(client.context.plugins, type, command, info, client);
  client.pluginCall = call;
  if (isTraced) call.startTrace();
  call.advance();
  return call;
}

function createCommand({ session }: Client, type: CommandType, span: Span): LazyCommand {
  return new LazyCommand(type, span.bytes, span.start, span.end, session.transaction !== null);
}

/** Returns `null` for a command that is bound to be rejected, and 'parked' if the client was parked for a lookup. */
function findType(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
): CommandType | null | 'parked' {
  const { plugins } = client.context;
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const id = resolveSubcommand(container, bytes, scanner);
  if (id >= 0) {
    const isValid = isArityOk(id, scanner.argc) && checkRoute(client, scanner, bytes) === null;
    return isValid ? plugins.getType(id) : null;
  }
  const info = lookupDiscoveredCommand(client, scanner, bytes, container);
  if (info === 'parked') return info;
  if (info !== null) {
    return isDiscoveredArityOk(info, scanner.argc) ? plugins.createType(info.name, id, info) : null;
  }
  // A proxy without a cluster has no server to ask, but its next routing table may bring one.
  if (isUnservedName(client, scanner, bytes, container) && parkForTable(client)) return 'parked';
  // No server knows the command. Hooks see it under the name that the client sent.
  const words = id === UNKNOWN_SUBCOMMAND ? [0, 1] : [0];
  const name = words.map((index) => readLowerCaseArg(bytes, scanner, index)).join('|');
  return plugins.createType(name.slice(0, NAME_LENGTH_MAX), id, null);
}

/** Returns the error for a command that would get past a hook, or for a custom command with a wrong arity. */
function checkRoute(client: Client, scanner: RequestScanner, bytes: Buffer): Buffer | null {
  const { context, session } = client;
  const { plugins } = context;
  const id = resolveCommand(bytes, scanner);
  if (id < 0) {
    const info = plugins.commands.get(readLowerCaseArg(bytes, scanner, 0))?.info;
    const isValid = info === undefined || isDiscoveredArityOk(info, scanner.argc);
    return isValid ? null : arityReply(info.name);
  }
  if (!plugins.hasHooks || session.isSystemUser) return null;
  // UMFORWARD wraps another command, which would run without its hooks.
  if (id === COMMAND_ID.UMFORWARD) return NO_UMFORWARD;
  // `false` in `SUBSCRIPTIONS` marks UNSUBSCRIBE or a variant. Its confirmations are extra elements in the reply to
  // EXEC, which would shift the later replies past their hooks.
  const isQueuedUnsubscribe = session.transaction !== null && SUBSCRIPTIONS.get(id)?.[1] === false;
  return isQueuedUnsubscribe && plugins.hasReplyHooks ? NO_QUEUED_UNSUBSCRIBE : null;
}

/** Takes a call as far as it can go. Returns `false` if the client must wait. */
function resume(
  client: Client,
  scanner: RequestScanner,
  original: Span,
  call: PluginCall,
  execute: Execute,
): boolean {
  const span = runHooks(client, scanner, original, call);
  if (span === null || client.isClosed) return false;
  // Either a hook has decided the reply, or the command, which may have been rewritten, is checked and run.
  let error = call.decision?.kind === 'error' ? call.decision.bytes : null;
  if (call.decision === null) error = checkResult(client, scanner, span, call);
  let run = call.decision === null ? execute : replyWith(call.decision.bytes);
  if (call.decision === null && error === null) {
    const next = chooseStep(client, scanner, span, call, execute);
    if (next === null) return false;
    run = next;
  }
  // A rejected command is reported as the client sent it.
  const sent = error === null ? span : original;
  scanner.scan(sent.bytes, sent.start, sent.end);
  const observer = call.isObserved ? call : null;
  const isDone = send(client, { scanner, span: sent, observer, error, execute: run });
  if (isDone && observer === null) call.end();
  return isDone;
}

/** Returns the command that the hooks leave, with the scanner positioned on it, or `null` if the client was parked. */
function runHooks(
  client: Client,
  scanner: RequestScanner,
  original: Span,
  call: PluginCall,
): Span | null {
  for (;;) {
    call.advance();
    if (call.isWaiting && call.decision === null) {
      parkForCall(client, call);
      return null;
    }
    const { rewritten } = call;
    const span = rewritten === null || call.decision !== null ? original : toSpan(rewritten);
    if (scanner.scan(span.bytes, span.start, span.end) < 0) {
      call.decision = { kind: 'error', bytes: TOO_LARGE };
      continue;
    }
    // A rewritten command may be of another type, for which the remaining plugins have other hooks.
    if (!call.needsType || call.decision !== null) return span;
    const found = findType(client, scanner, span.bytes);
    if (found === 'parked') return null;
    // A command that is bound to be rejected skips the remaining plugins.
    const type = found ?? { ...call.type, info: null, plugins: [] };
    call.continueAs(type, createCommand(client, type, span));
  }
}

/**
 * Checks the command that the hooks have let continue, and authorizes it again if they have rewritten it.
 * @returns The error reply, or `null` if it may run.
 */
function checkResult(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  { type, rewritten, closesClient, ownReply }: PluginCall,
): Buffer | null {
  // A plugin has closed the client, so the command must not start. With `ownReply` set, `runOnce` has started it
  // already, and its reply is still delivered.
  if (closesClient && ownReply === null) return CLOSING;
  if (rewritten !== null) {
    const error = authorize(client, scanner, bytes) ?? checkRoute(client, scanner, bytes);
    if (error !== null) return error;
  }
  if (type.info?.isCustom === true && client.session.isSubscriberOnly) {
    return errorReply(`ERR Can't execute '${type.name}' in subscriber mode`);
  }
  if (type.id >= 0 || type.info !== null) return null;
  // The hooks saw an unknown command without categories, so it must not run even if a server knows it by now.
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  return validateCommand(client, scanner, bytes, container, resolveCommand(bytes, scanner));
}

/** Parks the client until the call makes progress. */
function parkForCall(client: Client, call: PluginCall): void {
  client.park();
  call.wake = () => {
    call.wake = null;
    client.unpark();
    client.context.loop.output.flush();
  };
}

/** Returns the step for a command that the hooks have let continue, or `null` if the client must wait. */
function chooseStep(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  call: PluginCall,
  execute: Execute,
): Execute | null {
  const { type, rewritten, ownReply } = call;
  if (type.info?.isCustom === true) {
    if (client.session.transaction !== null) return queueCustom(call);
    return runOnce(client, call, () => call.runCustom());
  }
  // After hooks have run, the proxy relays a command instead of replying with MOVED. See `plugin-redirects.ts`.
  const hasRunHooks = rewritten !== null || type.plugins.length > 0;
  if (ownReply === null && (!hasRunHooks || findRedirect(client, scanner, span, type) === null))
    return execute;
  const { bytes, start, end } = span;
  return runOnce(client, call, () => call.relay(Buffer.from(bytes.subarray(start, end))));
}

/**
 * Runs a command outside the client's connection. Returns the step that sends its reply, or `null` until there is one.
 */
function runOnce(
  client: Client,
  call: PluginCall,
  run: () => Buffer | Promise<Buffer>,
): Execute | null {
  if (call.ownReply === null) {
    const reply = run();
    call.ownReply = isThenable(reply) ? 'pending' : reply;
    if (isThenable(reply)) {
      void reply.then((bytes) => {
        call.ownReply = bytes;
        return call.wake?.();
      });
    }
  }
  if (call.ownReply !== 'pending') return replyWith(call.ownReply);
  parkForCall(client, call);
  return null;
}

/** Returns the step that queues a plugin's own command in the open transaction, to run at EXEC. */
function queueCustom(call: PluginCall): Execute {
  return (client, scanner, { bytes }) => {
    const args = copyArgs(scanner, bytes);
    // A queued AUTH may have changed the user.
    queueLocal(client, args, async () => reauthorizeOrReport(client, args) ?? call.runCustom());
    return true;
  };
}

/** Returns the step that answers a command without executing it. */
function replyWith(reply: Buffer): Execute {
  return (client, scanner, span) => {
    const id = resolveCommand(span.bytes, scanner);
    const isOpen = client.session.transaction !== null;
    // Inside MULTI, the reply becomes an element of the reply to EXEC. If a plugin answers EXEC, DISCARD or RESET
    // itself, the queued commands are discarded.
    if (isOpen && !TRANSACTION_ENDS.has(id))
      queueLocal(client, copyArgs(scanner, span.bytes), reply);
    else {
      deny(client, scanner, span, reply, () => {
        if (isOpen) abandon(client);
        client.reply(reply);
      });
    }
    return true;
  };
}

interface Request {
  readonly scanner: RequestScanner;
  readonly span: Span;
  /** The call that wants to see the reply, or `null` if none does. */
  readonly observer: ReplyObserver | null;
  /** If set, the command is rejected with this error instead of being executed. */
  readonly error: Buffer | null;
  readonly execute: Execute;
}

/** Executes or rejects a command, and accounts for its reply in the tap. Returns `false` if the client must wait. */
function send(client: Client, { scanner, span, observer, error, execute }: Request): boolean {
  const id = resolveCommand(span.bytes, scanner);
  const isCountable = hasReplies(client) && (error !== null || hasOneReply(client, id));
  const needsTap = isCountable && (observer !== null || client.tap !== null);
  // A tap starts and stops only between replies.
  if (needsTap !== (client.tap !== null)) {
    if (client.pendingReplies > 0) {
      client.park();
      client.afterReplies(() => client.unpark());
      return false;
    }
    client.context.loop.output.flush();
  }
  const tap = needsTap ? attachTap(client) : null;
  tap?.expect(getExpectedReply(client, id, observer));
  if (error !== null) refuse(client, scanner, span, error);
  else if (!execute(client, scanner, span)) {
    // The client was parked. Its command announces its reply again on the next dispatch.
    tap?.cancelLast();
    if (tap?.isIdle === true) client.tap = null;
    return false;
  }
  // Without a tap, no reply will reach the observer, so it ends here.
  if (tap === null) observer?.end(error === null ? undefined : getErrorText(error));
  return true;
}

/** Checks that CLIENT REPLY does not suppress the reply to the current command. */
function hasReplies(client: Client): boolean {
  return !client.dropsReplies && (client.session.slowPath & SLOW_PATH.SKIP) === 0;
}

/** Checks whether the command gets exactly one reply, which the tap relies on. SUBSCRIBE gets one per channel. */
function hasOneReply({ session }: Client, id: number): boolean {
  const isIrregular =
    SUBSCRIPTIONS.has(id) || id === COMMAND_ID.CLIENT_REPLY || id === COMMAND_ID.SYNC;
  return !isIrregular || session.transaction !== null;
}

/** Tells the tap what to do with the next reply. The result of a queued command is an element of the reply to EXEC. */
function getExpectedReply(
  { session: { transaction } }: Client,
  id: number,
  observer: ReplyObserver | null,
): ExpectedReply {
  if (transaction === null) return observer;
  if (TRANSACTION_ENDS.has(id)) return new TransactionStep(observer, 'end');
  const position = transaction.isAborted ? 'discarded' : transaction.count;
  return observer === null ? null : new TransactionStep(observer, position);
}

/** Returns the client's tap. Earlier output is flushed before one is created, so that it is not counted. */
function attachTap(client: Client): ReplyTap {
  if (client.tap !== null) return client.tap;
  client.context.loop.output.flush();
  return (client.tap = createTap(client.context));
}

/** Creates a tap that buffers replies within the output limits. */
export function createTap(context: ProxyContext): ReplyTap {
  const createTooLargeReply = (): Buffer => tooLargeReply(context, 'the reply is');
  return new ReplyTap(createReplyBudget(context), createTooLargeReply);
}

function toSpan(bytes: Buffer): Span {
  return { bytes, start: 0, end: bytes.length };
}

function getErrorText(error: Buffer): string {
  return error.toString().slice(1, -2);
}
