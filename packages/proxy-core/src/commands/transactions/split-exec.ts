import { argumentsOf, findKeys, isFannedOut, resolveCommand } from '@undermoon/commands';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { splitByKeys, splitOf } from '../../protocol/split-command.ts';
import { packTransaction } from '../../session/packed-transaction.ts';
import type { QueuedForwarded, Transaction } from '../../session/transaction.ts';
import type { GatheringRoom } from '../../protocol/gathered-reply.ts';
import { type Redirection, redirectionOf } from '../../routing/read-redirection.ts';
import {
  errorReply,
  execAbortReply,
  REPLY_TRANSACTION_APART,
  isError,
} from '../../protocol/replies.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { loadInto } from '../../forwarding/script-loading.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import { timedExec } from '../../forwarding/timed-call.ts';
import { written } from '../../request/encode-reply.ts';
import { type Plan, planOnAll } from '../fan-out/fan-out-commands.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import type { Client, Patience, Redirected, Watching } from '../../request/proxy-context.ts';
import { GatheringSink, roomOf, tooLargeReply } from '../../request/whole-reply-sink.ts';
import type { Routes } from '../../request/routes.ts';
import { createMultiRejectedReply, finishReply, packedRefusalOf } from './exec-call.ts';
import {
  collectReplies,
  findFirstSlot,
  groupByServer,
  groupBySlot,
  type ShardCommand,
  splitMultiSlotCommands,
} from './shard-commands.ts';

const MULTI = encodeCommand(['MULTI']);
const EXEC = encodeCommand(['EXEC']);
const ERROR_MARKER = 0x2d;
const ARRAY_MARKER = 0x2a;
const NULL_MARKER = 0x5f;
const MINUS = 0x2d;
const LINE_END = 0x0a;
const APART = execAbortReply(REPLY_TRANSACTION_APART);
const EXECABORT_PREFIX = /^-EXECABORT Transaction discarded because (?:of:? )?/;
/** Errors that prove that a part was not executed. */
const NOT_EXECUTED = /^-(?:EXECABORT|CLUSTERDOWN|MOVED) /;

/**
 * Whether a transaction with keys of several servers can run: each command has its keys at one server, or can be
 * split.
 */
export function canSplit(client: Client, transaction: Transaction): boolean {
  if (!transaction.canBeSplit && !transaction.isForAll) return false;
  return transaction.forwarded.every(
    (queued) => areTogether(client.context, queued.slots) || partsOf(client, queued) !== null,
  );
}

/**
 * EXEC for keys of several servers. Each server, or other proxy, runs its commands as one piece. The pieces together
 * are not atomic: if one server fails, its commands return an error and the others have done their work. A piece
 * whose slots migrate to different servers before it runs is split again. EXECABORT always means that nothing ran.
 */
export function execSplit(client: Client, transaction: Transaction): void {
  new SplitExec(client, transaction).start();
}

class SplitExec {
  readonly client: Client;
  readonly transaction: Transaction;
  readonly room: GatheringRoom;
  /** The reply to each command for servers. */
  readonly #replies: Buffer[] = [];
  readonly #timed;
  #left = 0;
  /** What to do after the server of the watched keys has run its part. */
  #afterWatched: (() => void) | null = null;
  /** The reply to EXEC if every part fails. */
  #failure: Buffer | null = null;
  #failedCount = 0;
  #sentCount = 0;

  constructor(client: Client, transaction: Transaction) {
    this.client = client;
    this.transaction = transaction;
    this.room = roomOf(client.context);
    this.#timed = timedExec(client);
  }

  start(): void {
    const { client } = this;
    const byTarget = new Map<number, ShardCommand[]>();
    this.transaction.forwarded.forEach((queued, of) => {
      for (const [target, piece] of this.#piecesOf(queued, of)) {
        const pieces = byTarget.get(target);
        if (pieces === undefined) byTarget.set(target, [piece]);
        else pieces.push(piece);
      }
    });
    // Invalidations that a server sends after its part must not overtake the reply.
    client.tracking?.hold();
    client.deferReply();
    const { watching } = client;
    // Each command may have its answer without a server, such as an error in a cursor.
    if (watching === null && byTarget.size === 0) void this.#finish();
    else if (watching === null) this.#sendTo(byTarget);
    else this.#sendWatched(watching, byTarget);
  }

  #sendTo(byTarget: ReadonlyMap<number, readonly ShardCommand[]>): void {
    const { groups } = this.client.context;
    const parts = this.#addParts([...byTarget.values()]);
    [...byTarget.keys()].forEach((target, i) => parts[i]?.sendTo(groups[target]));
  }

  #addParts(lists: readonly (readonly ShardCommand[])[]): readonly ServerPart[] {
    this.#left += lists.length;
    this.#sentCount += lists.length;
    return lists.map((pieces) => new ServerPart(this, pieces));
  }

  /**
   * The server that watches keys goes first, even if no command is for it. The others follow only if its EXEC
   * succeeds.
   */
  #sendWatched(watching: Watching, byTarget: Map<number, ShardCommand[]>): void {
    const { groups } = this.client.context;
    const target = groups.findIndex(({ address }) => address === watching.address);
    const part = new ServerPart(this, byTarget.get(target) ?? []);
    const group = groups[target];
    byTarget.delete(target);
    this.#left = 1;
    this.#sentCount = 1;
    this.#afterWatched = () => {
      // The routing table may have changed in the meantime, and slots may be blocked for a handover.
      const { redirects } = this.client.context;
      for (const other of this.#addParts([...byTarget.values()])) redirects.again(other);
    };
    if (group === undefined) part.refuse(APART);
    else part.sendOver(group, watching.connection);
  }

  /** A watched key was changed, so nothing runs. */
  abort(): void {
    const { client } = this;
    endWatch(client, true);
    client.replyDeferred(written(client, (writer) => writer.nullArray()));
    this.#timed?.end();
  }

  /** Replaces one part that has not run by a part for each list of commands. The caller sends them. */
  replace(lists: readonly (readonly ShardCommand[])[]): readonly ServerPart[] {
    this.#left--;
    this.#sentCount--;
    return this.#addParts(lists);
  }

  /** One part has passed on all its replies, or failed as a whole. */
  settle(failure: Buffer | null = null): void {
    if (failure !== null) {
      // A part that may have run must not be hidden by the error of one that did not.
      if (this.#failure === null || NOT_EXECUTED.test(String(this.#failure)))
        this.#failure = failure;
      this.#failedCount++;
    }
    this.#left--;
    const goOn = this.#afterWatched;
    if (this.#left === 0 && goOn !== null) {
      this.#afterWatched = null;
      endWatch(this.client, failure === null);
      // The extra count keeps parts that fail at once from finishing the transaction a second time.
      this.#left++;
      if (failure === null) goOn();
      this.#left--;
    }
    if (this.#left === 0) void this.#finish();
  }

  async #finish(): Promise<void> {
    const { client, transaction } = this;
    const elements = this.#replies;
    const failure = this.#failedCount === this.#sentCount ? this.#failure : null;
    const reply =
      failure ??
      (await finishReply(
        client,
        transaction,
        Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]),
      ));
    client.replyDeferred(reply);
    this.#timed?.end();
    client.context.loop.output.flush();
  }

  #piecesOf(queued: QueuedForwarded, of: number): (readonly [number, ShardCommand])[] {
    const { client, transaction } = this;
    const { table, groups, secondScanner } = client.context;
    const { command, slots } = queued;
    const [slot = transaction.slot] = slots;
    const onReply = (reply: Buffer): void => {
      this.#replies[of] = reply;
    };
    const split =
      areTogether(client.context, slots) && slots.length > 0 ? null : partsOf(client, queued);
    if (Buffer.isBuffer(split)) {
      onReply(split);
      return [];
    }
    if (split === null)
      return [[table.slots[slot] ?? 0, { command, slots, pinnedTo: null, onReply }]];
    const collect = collectReplies(split, onReply);
    return split.parts.map(({ target, command: share }, index) => {
      const isOneSlot = slots.length > 0 && target >= table.peerStart;
      const piece: ShardCommand = {
        command: share,
        slots: isOneSlot
          ? [findFirstSlot(secondScanner, share)]
          : slots.filter((each) => table.slots[each] === target),
        pinnedTo: slots.length === 0 ? (groups[target]?.address ?? null) : null,
        onReply: (reply) => collect(index, reply),
      };
      return [target, piece];
    });
  }
}

/**
 * Splits a command for several servers. Null: it cannot be split. A buffer: its reply, for which no server has to be
 * asked.
 */
function partsOf(client: Client, { command }: QueuedForwarded): Plan | Buffer | null {
  const { keys, table, secondScanner: scanner } = client.context;
  scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  if (isFannedOut(id)) return planOnAll(client, id, argumentsOf(scanner, command));
  const split = splitOf(id);
  if (split === null || findKeys(id, command, scanner, keys) <= 0) return null;
  const { argumentsPerKey, merge } = split;
  if ((scanner.argc - 1) % argumentsPerKey !== 0) return null;
  const { slots, peerStart } = table;
  const store = (value: Uint8Array): Uint8Array => value;
  const parts = splitByKeys(command, scanner, keys, { slots, peerStart, argumentsPerKey, store });
  return { parts, merge };
}

/** The error in the place of each command of a failed part, in a transaction whose other parts ran. */
function describePartFailure(failure: Buffer): Buffer {
  const text = String(failure);
  if (!EXECABORT_PREFIX.test(text)) return failure;
  const cause = text.replace(EXECABORT_PREFIX, '');
  return errorReply(
    `ERR Transaction partially executed, this command's shard rejected its part: ${cause}`,
  );
}

/** The commands that one server, or another proxy, runs as one piece. */
class ServerPart extends GatheringSink implements Redirected {
  readonly isPart = true;
  readonly slots: readonly number[];
  patience: Patience;
  unitSize = 1;
  readonly #exec: SplitExec;
  readonly #pieces: readonly ShardCommand[];
  #awaited = 0;
  #group: BackendGroup | null = null;
  #isPacked = false;
  #isWatched = false;

  constructor(exec: SplitExec, pieces: readonly ShardCommand[]) {
    super(exec.client, exec.room);
    this.#exec = exec;
    this.#pieces = pieces;
    this.slots = [...new Set(pieces.flatMap(({ slots }) => slots))];
    this.patience = exec.client.context.redirects.patienceOf(exec.client);
  }

  retry(group: BackendGroup): void {
    // The slot moved away from the server that watched the keys.
    if (this.#isWatched) this.#exec.abort();
    else this.#send(group, this.client.backendOf(group));
  }

  sendTo(group: BackendGroup | undefined): void {
    if (group === undefined) this.refuse(APART);
    else this.retry(group);
  }

  splitAgain(routes: Routes): boolean {
    if (this.#isWatched || (areTogether(routes, this.slots) && !this.#isPinned)) return false;
    const pieces = splitMultiSlotCommands(this.#pieces);
    const byTarget = groupByServer(pieces, routes, this.slots[0] ?? 0);
    if (byTarget === null) return false;
    const parts = this.#replaceBy([...byTarget.values()]);
    [...byTarget.keys()].forEach((target, i) => parts[i]?.sendTo(routes.groups[target]));
    return true;
  }

  get #isPinned(): boolean {
    return this.#pieces.some(({ pinnedTo }) => pinnedTo !== null);
  }

  #replaceBy(lists: readonly (readonly ShardCommand[])[]): readonly ServerPart[] {
    const parts = this.#exec.replace(lists);
    // Splitting does not extend the deadline.
    for (const part of parts) part.patience = { untilMs: this.patience.untilMs, hops: 0 };
    return parts;
  }

  /** Sends it over the connection that watches the keys. */
  sendOver(group: BackendGroup, backend: BackendConnection): void {
    this.#isWatched = true;
    this.#send(group, backend);
  }

  #send(group: BackendGroup, backend: BackendConnection): void {
    const { client } = this;
    const commands = this.#pieces.map(({ command }) => command);
    this.#group = group;
    this.#isPacked = backend.options.isPeer && commands.length > 0;
    this.#awaited = this.#isPacked ? 1 : commands.length + 2;
    this.unitSize = this.#awaited;
    const bytes = this.#isPacked ? packed(commands) : Buffer.concat([MULTI, ...commands, EXEC]);
    for (const digest of this.#exec.transaction.scripts) loadInto(client, group, backend, digest);
    client.tracking?.announceCaching(backend);
    if (!backend.request(this, this.#awaited, false, bytes, 0, bytes.length)) {
      this.refuse(lossReply(backend, 'unreachable'));
    }
  }

  /** The routing table has changed, and nothing of it has run. */
  replan(): boolean {
    const { redirects } = this.client.context;
    this.patience = redirects.patienceOf(this.client);
    this.gathered.forget();
    redirects.again(this);
    return true;
  }

  refuse(reply: Buffer): void {
    const element = describePartFailure(reply);
    for (const { onReply } of this.#pieces) onReply(element);
    this.#exec.settle(reply);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.refuse(lossReply(source, loss));
  }

  override onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.gathered.add(bytes, start, end);
    this.#awaited -= completed;
    if (this.#awaited === 0) this.onWhole(source);
  }

  protected onWhole(source: BackendConnection): void {
    const whole = this.gathered.whole();
    this.gathered.forget();
    if (whole === null) {
      this.refuse(tooLargeReply(this.client.context, 'executed, but the replies are'));
    } else if (this.#isPacked) this.#takePeer(source, whole);
    else this.#takeReplies(whole);
  }

  /** Reads the replies to MULTI and to the queued commands, then that to EXEC. */
  #takeReplies(whole: Buffer): void {
    let pos = 0;
    let error: Buffer | null = null;
    for (let i = 0; i <= this.#pieces.length; i++) {
      const end = scanReply(whole, pos, whole.length);
      if (whole[pos] === ERROR_MARKER) error ??= whole.subarray(pos, end);
      pos = end;
    }
    const reply = whole.subarray(pos);
    if (reply[0] === ARRAY_MARKER) this.#takeElements(reply);
    else if (reply[0] === NULL_MARKER) this.#exec.abort();
    else if (error !== null && isError(whole))
      this.refuse(createMultiRejectedReply(error.toString('utf8', 1)));
    else this.refuse(error === null ? reply : execAbortReply(error));
  }

  #takePeer(source: BackendConnection, reply: Buffer): void {
    const redirection = isError(reply) ? redirectionOf(reply) : null;
    if (redirection !== null) {
      if (!this.client.isClosed) this.#follow(source, redirection);
    } else if (reply[0] === ARRAY_MARKER) this.#takeElements(reply);
    else if (reply[0] === NULL_MARKER) this.#exec.abort();
    // Only that proxy knows which of its servers has which slot, so it gets one part for each slot.
    else if (!reply.equals(APART) || !this.#resendBySlot(splitMultiSlotCommands(this.#pieces))) {
      this.refuse(packedRefusalOf(source, reply));
    }
  }

  #follow(source: BackendConnection, redirection: Redirection): void {
    const { redirects } = this.client.context;
    if (this.#isPinned) {
      // Commands for all servers cannot follow the keys. Wait for the local routing table to show how to split.
      redirects.follow(this, source.options, { ...redirection, named: null });
      return;
    }
    // A proxy names the first slot that it does not serve. If that is not the first of the part, no proxy has them all,
    // and the local routing table may not show that until the migration is committed.
    const isDivided = redirection.slot !== null && redirection.slot !== this.slots[0];
    if (isDivided) {
      const pieces = splitMultiSlotCommands(this.#pieces);
      if (pieces.every(({ slots }) => slots.length <= 1) && this.#resendBySlot(pieces)) return;
    }
    redirects.follow(this, source.options, redirection);
  }

  /** Sends one part for each slot to the same proxy. Returns false if the commands have to stay together. */
  #resendBySlot(pieces: readonly ShardCommand[]): boolean {
    const group = this.#group;
    const lists = groupBySlot(pieces, this.slots[0] ?? 0);
    if (this.#isWatched || group === null || lists.length < 2) return false;
    for (const part of this.#replaceBy(lists)) part.retry(group);
    return true;
  }

  #takeElements(reply: Buffer): void {
    if (reply[1] === MINUS) {
      this.#exec.abort();
      return;
    }
    let pos = reply.indexOf(LINE_END) + 1;
    for (const { onReply } of this.#pieces) {
      const start = pos;
      pos = scanReply(reply, pos, reply.length);
      onReply(reply.subarray(start, pos));
    }
    this.#exec.settle();
  }
}

function packed(commands: readonly Buffer[]): Buffer {
  let end = 0;
  const ends = commands.map((command) => (end += command.length));
  return packTransaction(Buffer.concat(commands), ends);
}
