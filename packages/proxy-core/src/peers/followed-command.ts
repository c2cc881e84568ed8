import {
  isScriptCall,
  locateKeys,
  lookupCommand,
  resolveSubcommand,
  SLOT_NONE,
  slotOfKeys,
  wordAt,
} from '@undermoon/commands';
import {
  type Compression,
  concernsValues,
  decodeReply,
  type ValueCodec,
} from '../protocol/compressed-arguments.ts';
import { type Redirection, redirectionOf } from '../routing/read-redirection.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { GatheringSink, replyBytesMax, tooLargeReply } from '../request/whole-reply-sink.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { Client, Patience, Redirected, ProxyContext } from '../request/proxy-context.ts';
import { RepeatedCommand, type TakeReply } from './retried-command.ts';
import { loadInto } from '../forwarding/script-loading.ts';
import {
  compressionOf,
  type StoredForm,
  storedForm,
  valueRefusal,
} from '../forwarding/compressed-values.ts';
import { learnedSlot } from '../forwarding/learned-lookup.ts';

const ERROR_MARKER = 0x2d;

/** A command that another proxy did not execute. */
export interface Refused {
  readonly command: Buffer;
  readonly redirection: Redirection;
}

/**
 * Sends a redirected command on, until a server gives it another reply. A redirection without a slot means that the
 * same proxy has to be asked again.
 */
export function followCommand(
  client: Client,
  source: BackendConnection,
  { command, redirection }: Refused,
  onReply: TakeReply,
): void {
  const { redirects } = client.context;
  const slot = redirection.slot ?? commandSlot(client.context, command);
  if (slot < 0) {
    const onMoved = (to: Redirection): void =>
      followCommand(client, source, { command, redirection: to }, onReply);
    redirects.repeat(new RepeatedCommand(client, source, command, { onReply, onMoved }));
  } else {
    const followed = new FollowedCommand(client, command, slot, onReply);
    redirects.follow(followed, source.options, redirection);
  }
}

/** Sends a command with keys of one slot to whoever serves that slot now. */
export function sendByRoutes(client: Client, command: Buffer, onReply: TakeReply): void {
  const slot = commandSlot(client.context, command);
  client.context.redirects.again(new FollowedCommand(client, command, slot, onReply));
}

class FollowedCommand extends GatheringSink implements Redirected {
  readonly isPart = true;
  readonly slots: readonly [number];
  readonly patience: Patience;
  readonly #command: Buffer;
  readonly #onReply: TakeReply;
  /** Decompresses the values of the reply; null: there are none. */
  #codec: ValueCodec | null = null;

  constructor(client: Client, command: Buffer, slot: number, onReply: TakeReply) {
    super(client);
    this.slots = [slot];
    this.patience = client.context.redirects.patienceOf(client);
    this.#command = command;
    this.#onReply = onReply;
  }

  retry(group: BackendGroup): void {
    const { client } = this;
    const backend = client.backendOf(group);
    const id = this.#scan();
    if (isScriptCall(id)) {
      const { scanner } = client.context.loop;
      loadInto(client, group, backend, wordAt(this.#command, scanner, 1));
    }
    const compression = concernsValues(id) ? compressionOf(client.context, this.slots[0]) : null;
    const isStoredHere = !backend.options.isPeer && compression !== null;
    const form = isStoredHere ? this.#storedForm(id, compression) : this.#asGiven();
    if (form === null) return;
    this.#codec = form.codec;
    const { bytes, start, end } = form.span;
    if (backend.request(this, 1, false, bytes, start, end)) return;
    this.#onReply(lossReply(backend, 'unreachable'), false);
  }

  refuse(reply: Buffer): void {
    this.#onReply(reply, false);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#onReply(lossReply(source, loss), false);
  }

  protected onWhole(source: BackendConnection): void {
    const { client } = this;
    const { redirects } = client.context;
    const { isPeer } = source.options;
    const reply = this.gathered.whole();
    this.gathered.forget();
    if (client.isClosed) return;
    const redirection = reply?.[0] === ERROR_MARKER ? redirectionOf(reply) : null;
    if (redirection !== null) redirects.follow(this, source.options, redirection);
    else if (reply === null) {
      this.#onReply(tooLargeReply(client.context, 'the reply to a redirected command is'), false);
    } else if (this.#codec === null) this.#onReply(reply, isPeer);
    else this.#onReply(decodeReply(reply, this.#codec, replyBytesMax(client.context)), isPeer);
  }

  /** Returns the command's id. The scanner then knows its words. */
  #scan(): number {
    const command = this.#command;
    const { scanner } = this.client.context.loop;
    scanner.scan(command, 0, command.length);
    const container = lookupCommand(command, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
    return resolveSubcommand(container, command, scanner);
  }

  #asGiven(): StoredForm {
    const bytes = this.#command;
    return { span: { bytes, start: 0, end: bytes.length }, codec: null };
  }

  /** Prepares the command for a server beside this proxy. Null: that is impossible, and the client got an error. */
  #storedForm(id: number, compression: Compression): StoredForm | null {
    const { span } = this.#asGiven();
    const { scanner } = this.client.context.loop;
    const refusal = valueRefusal(compression, id);
    const { codec } = compression;
    if (refusal === null && codec !== null) return storedForm(codec, scanner, span, id);
    this.#onReply(refusal ?? NO_CODEC_YET, false);
    return null;
  }
}

const NO_CODEC_YET = errorReply(
  'TRYAGAIN the slot has moved here, and compression is being loaded',
);

/** The slot of the keys of a command; negative: it has none, or only a server could tell. */
function commandSlot(context: ProxyContext, command: Buffer): number {
  const { keys, loop } = context;
  const { scanner } = loop;
  scanner.scan(command, 0, command.length);
  const container = lookupCommand(command, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const id = resolveSubcommand(container, command, scanner);
  if (id < 0) return learnedSlot(context, scanner, command, container);
  return locateKeys(id, command, scanner, keys) > 0
    ? slotOfKeys(command, scanner, keys)
    : SLOT_NONE;
}
