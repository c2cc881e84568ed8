// A key and its copy expire independently, and a server reports that only once it notices. Subscribers get the events of
// the slot's owner, so an expiry that only the destination has noticed before the handover would never reach them.
// Reading the key makes the source notice it too.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { UNAVAILABLE_ERROR } from '../protocol/error-replies.ts';
import { ReplyError, ReplyReader } from '../protocol/reply-reader.ts';
import { type LinkOptions, ServerLink } from '../protocol/server-link.ts';

const EVENT_CHANNEL = /^__key(space|event)@(\d+)__:/;
const KEYS_PER_COMMAND = 1000;
const PING = encodeCommand(['PING']);

export interface ExpiryEventsOptions extends Omit<LinkOptions, 'onPush' | 'onDown'> {
  /** Its selected database is changed at will. `server` is the destination. */
  readonly source: ServerLink;
  /** Checks whether a key of a server's database is being transferred. */
  readonly isMoving: (database: number, key: string) => boolean;
}

/** Makes the source report the expiry of keys whose copies have expired. It idles while such events are off. */
export class ExpiryEvents {
  readonly #options: ExpiryEventsOptions;
  /** The subscription to the destination's events, or `null` while there is none. */
  #link: ServerLink | null = null;
  /** The pattern that matches expiry events, or `null` if the servers publish none. */
  #pattern: string | null = null;
  /** The keys to read at the end of this turn, by database. */
  readonly #due = new Map<number, string[]>();
  #isClosed = false;

  constructor(options: ExpiryEventsOptions) {
    this.#options = options;
  }

  get isEnabled(): boolean {
    return this.#pattern !== null;
  }

  /** Follows `notify-keyspace-events`, and replaces a lost subscription. If the source is lost, it never settles. */
  async refresh(): Promise<void> {
    const command = ['CONFIG', 'GET', 'notify-keyspace-events'];
    const reply = await this.#options.source.tryCall(command, UNAVAILABLE_ERROR);
    const pattern = reply instanceof ReplyError ? null : toPattern(reply.split('\r\n')[4] ?? '');
    if (pattern !== this.#pattern) this.#unsubscribe();
    this.#pattern = pattern;
    if (pattern !== null && this.#link === null && !this.#isClosed) await this.#subscribe(pattern);
  }

  /** Reads keys on the source. A copy that arrives after its expiry time is dropped without an event. */
  check(database: number, keys: Iterable<string>): void {
    if (this.#due.size === 0) queueMicrotask(() => this.#read());
    const due = getOrCreate(this.#due, database, () => []);
    for (const key of keys) due.push(key);
  }

  /** Resolves once the source has published the events for all that the destination has dropped so far. */
  async settle(): Promise<void> {
    const link = this.#link;
    if (link?.isUp === true) await Promise.race([link.request(PING), link.closed]);
    if (!this.isEnabled) return;
    this.#read();
    // The first reply can overtake the events, which use other connections.
    for (let round = 1; round <= 2; round++) await this.#options.source.request(PING);
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
  }

  async #subscribe(pattern: string): Promise<void> {
    const link: ServerLink = new ServerLink({
      ...this.#options,
      onPush: (bytes, start) => this.#onPush(new ReplyReader(bytes, start)),
      onDown: () => this.#link === link && this.#unsubscribe(),
    });
    this.#link = link;
    if (!(await link.open()).ok) return this.#unsubscribe();
    void link.call(['HELLO', '3']);
    // The confirmation is a push, so the request needs another reply.
    const frame = Buffer.concat([encodeCommand(['PSUBSCRIBE', pattern]), PING]);
    await Promise.race([link.request(frame), link.closed]);
  }

  #unsubscribe(): void {
    this.#link?.destroy();
    this.#link = null;
  }

  #onPush(push: ReplyReader): void {
    push.header();
    if (push.text() !== 'pmessage') return;
    const [, channel, payload] = [push.text(), push.text(), push.text()];
    const [head, type, database] = EVENT_CHANNEL.exec(channel) ?? [];
    if (head === undefined) return;
    const rest = channel.slice(head.length);
    const [key, event] = type === 'space' ? [rest, payload] : [payload, rest];
    if (event === 'expired' && this.#options.isMoving(Number(database), key))
      this.check(Number(database), [key]);
  }

  #read(): void {
    const { source } = this.#options;
    for (const [database, keys] of this.#due) {
      for (let at = 0; at < keys.length; at += KEYS_PER_COMMAND) {
        const names = keys
          .slice(at, at + KEYS_PER_COMMAND)
          .map((key) => Buffer.from(key, 'latin1'));
        const commands = [encodeCommand(['SELECT', database]), encodeCommand(['EXISTS', ...names])];
        source.send(Buffer.concat(commands), () => undefined, { skipped: 1 });
      }
    }
    this.#due.clear();
  }
}

function toPattern(flags: string): string | null {
  if (!/[Ax]/.test(flags)) return null;
  if (flags.includes('E')) return '__keyevent@*__:expired';
  return flags.includes('K') ? '__keyspace@*__:*' : null;
}
