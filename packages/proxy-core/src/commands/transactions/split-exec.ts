import { argumentsOf, findKeys, isFannedOut, resolveCommand } from '@undermoon/commands';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { splitByKeys, splitOf } from '../../protocol/split-command.ts';
import { packTransaction } from '../../session/packed-transaction.ts';
import type { QueuedForwarded, Transaction } from '../../session/transaction.ts';
import type { GatheringRoom } from '../../protocol/gathered-reply.ts';
import { redirectionOf } from '../../routing/read-redirection.ts';
import { execAbortReply, REPLY_TRANSACTION_APART, isError } from '../../protocol/replies.ts';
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
import { finishReply, packedRefusalOf } from './exec-call.ts';

const MULTI = encodeCommand(['MULTI']);
const EXEC = encodeCommand(['EXEC']);
const ERROR_MARKER = 0x2d;
const ARRAY_MARKER = 0x2a;
const NULL_MARKER = 0x5f;
const MINUS = 0x2d;
const LINE_END = 0x0a;
const APART = execAbortReply(REPLY_TRANSACTION_APART);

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
 * are not atomic: if one server fails, its commands return an error and the others have done their work.
 */
export function execSplit(client: Client, transaction: Transaction): void {
  new SplitExec(client, transaction).start();
}

/** A queued command, or its part for one server. */
interface Piece {
  /** The index of its command among those for servers. */
  readonly of: number;
  /** Which part of that command it is. */
  readonly part: number;
  readonly command: Buffer;
  readonly slots: readonly number[];
}

class SplitExec {
  readonly client: Client;
  readonly transaction: Transaction;
  readonly room: GatheringRoom;
  /** The replies, by command and by part. */
  readonly #replies: Buffer[][];
  readonly #merges: ((replies: readonly Buffer[]) => Buffer)[] = [];
  readonly #timed;
  #left = 0;
  /** What to do after the server of the watched keys has run its part. */
  #afterWatched: (() => void) | null = null;
  /** The error of a part that ran nothing. */
  #failure: Buffer = APART;
  #failedCount = 0;
  #sentCount = 0;

  constructor(client: Client, transaction: Transaction) {
    this.client = client;
    this.transaction = transaction;
    this.room = roomOf(client.context);
    this.#replies = transaction.forwarded.map(() => []);
    this.#timed = timedExec(client);
  }

  start(): void {
    const { client } = this;
    const byTarget = new Map<number, Piece[]>();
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

  #sendTo(byTarget: ReadonlyMap<number, readonly Piece[]>): void {
    const parts = [...byTarget].map(([target, pieces]) => ({
      group: this.client.context.groups[target],
      part: new ServerPart(this, pieces),
    }));
    this.#left += parts.length;
    this.#sentCount += parts.length;
    for (const { group, part } of parts) {
      if (group === undefined) part.refuse(APART);
      else part.retry(group);
    }
  }

  /**
   * The server that watches keys goes first, even if no command is for it. The others follow only if its EXEC
   * succeeds.
   */
  #sendWatched(watching: Watching, byTarget: Map<number, Piece[]>): void {
    const { groups } = this.client.context;
    const target = groups.findIndex(({ address }) => address === watching.address);
    const part = new ServerPart(this, byTarget.get(target) ?? []);
    const group = groups[target];
    byTarget.delete(target);
    this.#left = 1;
    this.#sentCount = 1;
    this.#afterWatched = () => this.#sendTo(byTarget);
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

  /** Puts several parts in the place of one. */
  replace(parts: readonly ServerPart[], group: BackendGroup): void {
    this.#left += parts.length - 1;
    this.#sentCount += parts.length - 1;
    for (const part of parts) part.retry(group);
  }

  /** One part has all its replies, or failed as a whole. */
  settle(
    pieces: readonly Piece[],
    replies: readonly Buffer[],
    failure: Buffer | null = null,
  ): void {
    pieces.forEach(({ of, part }, i) => {
      const known = this.#replies[of];
      if (known !== undefined) known[part] = replies[i] ?? APART;
    });
    if (failure !== null) {
      this.#failure = failure;
      this.#failedCount++;
    }
    this.#left--;
    const goOn = this.#afterWatched;
    if (this.#left === 0 && goOn !== null) {
      this.#afterWatched = null;
      endWatch(this.client, failure === null);
      if (failure === null) goOn();
    }
    if (this.#left === 0) void this.#finish();
  }

  async #finish(): Promise<void> {
    const { client, transaction } = this;
    const elements = this.#replies.map(
      (replies, i) => this.#merges[i]?.(replies) ?? replies[0] ?? APART,
    );
    const isNothingDone = this.#sentCount > 0 && this.#failedCount === this.#sentCount;
    const reply = isNothingDone
      ? this.#failure
      : await finishReply(
          client,
          transaction,
          Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]),
        );
    client.replyDeferred(reply);
    this.#timed?.end();
    client.context.loop.output.flush();
  }

  #piecesOf(queued: QueuedForwarded, of: number): (readonly [number, Piece])[] {
    const { client, transaction } = this;
    const { table } = client.context;
    const { command, slots } = queued;
    const [slot = transaction.slot] = slots;
    const split =
      areTogether(client.context, slots) && slots.length > 0 ? null : partsOf(client, queued);
    if (Buffer.isBuffer(split)) {
      this.#merges[of] = () => split;
      return [];
    }
    if (split === null) return [[table.slots[slot] ?? 0, { of, part: 0, command, slots }]];
    this.#merges[of] = (replies) => split.merge(split.parts, replies);
    return split.parts.map((one, part) => {
      const isOneSlot = slots.length > 0 && one.target >= table.peerStart;
      const partSlots = isOneSlot
        ? [slotOfFirstKey(client, one.command)]
        : slots.filter((each) => table.slots[each] === one.target);
      return [one.target, { of, part, command: one.command, slots: partSlots }];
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

/** The slot of the first key. Another proxy gets parts with keys of one slot. */
function slotOfFirstKey({ context: { secondScanner } }: Client, command: Buffer): number {
  secondScanner.scan(command, 0, command.length);
  return keySlot(command, secondScanner.argStart[1] ?? 0, secondScanner.argEnd[1] ?? 0);
}

/** The commands that one server, or another proxy, runs as one piece. */
class ServerPart extends GatheringSink implements Redirected {
  readonly isPart = true;
  readonly slots: readonly number[];
  patience: Patience;
  unitSize = 1;
  readonly #exec: SplitExec;
  readonly #pieces: readonly Piece[];
  #awaited = 0;
  #group: BackendGroup | null = null;
  #isPacked = false;
  #isWatched = false;

  constructor(exec: SplitExec, pieces: readonly Piece[]) {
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
    const replies = this.#pieces.map(() => reply);
    this.#exec.settle(this.#pieces, replies, reply);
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
    else this.refuse(error === null ? reply : execAbortReply(error));
  }

  #takePeer(source: BackendConnection, reply: Buffer): void {
    const { client } = this;
    const redirection = isError(reply) ? redirectionOf(reply) : null;
    if (redirection !== null) {
      if (!client.isClosed) client.context.redirects.follow(this, source.options, redirection);
    } else if (reply[0] === ARRAY_MARKER) this.#takeElements(reply);
    else if (reply[0] === NULL_MARKER) this.#exec.abort();
    else if (
      !this.#isWatched &&
      reply.equals(APART) &&
      this.slots.length > 1 &&
      this.#group !== null
    ) {
      // Only that proxy knows which of its servers has which slot, so it gets one part for each slot.
      this.#exec.replace(this.#bySlot(), this.#group);
    } else this.refuse(packedRefusalOf(source, reply));
  }

  #bySlot(): readonly ServerPart[] {
    const bySlot = new Map<number, Piece[]>();
    for (const piece of this.#pieces) {
      const slot = piece.slots[0] ?? this.slots[0] ?? 0;
      bySlot.set(slot, [...(bySlot.get(slot) ?? []), piece]);
    }
    return [...bySlot.values()].map((pieces) => new ServerPart(this.#exec, pieces));
  }

  #takeElements(reply: Buffer): void {
    if (reply[1] === MINUS) {
      this.#exec.abort();
      return;
    }
    let pos = reply.indexOf(LINE_END) + 1;
    const elements = this.#pieces.map(() => {
      const start = pos;
      pos = scanReply(reply, pos, reply.length);
      return reply.subarray(start, pos);
    });
    this.#exec.settle(this.#pieces, elements);
  }
}

function packed(commands: readonly Buffer[]): Buffer {
  let end = 0;
  const ends = commands.map((command) => (end += command.length));
  return packTransaction(Buffer.concat(commands), ends);
}
