import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import type { ScanPart } from './scan-parts.ts';
import type { ServerLink, TakeReply } from './server-link.ts';

/** With so many bytes of pages that a slower copy has not taken yet, the faster ones wait. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024;
/** A copy that lets others wait for so long goes on by itself. */
const WAIT_MS_MAX = 2000;

interface Page {
  readonly cursor: string;
  readonly question: Buffer;
  /** The copies that have not got it yet, each with its callback once it has asked. */
  readonly owed: Map<ServerLink, TakeReply | null>;
  askedOver: ServerLink | null;
  reply: Buffer | null;
}

/**
 * One SCAN for several copies, each of which is known by its connection to the source. All begin with the same cursors and
 * get the same answers, so they ask for the same pages: the first one asks the server, and the page is kept for the others.
 * As each copy has its own cursors, it can go on alone at any time.
 */
export class SharedScan {
  readonly #clock: Clock;
  readonly #links = new Set<ServerLink>();
  /** By cursor, the oldest first. */
  readonly #pages = new Map<string, Page>();
  readonly #unasked = new Set<Page>();
  #keptBytes = 0;
  #cancelWait: CancelTimer | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The copy has to learn of every write from before the first page of any of them on. */
  join(link: ServerLink): void {
    this.#links.add(link);
  }

  /** From now on this copy asks the server itself, and nobody relies on its connection. */
  leave(link: ServerLink): void {
    this.#links.delete(link);
    for (const page of this.#pages.values()) {
      const take = page.owed.get(link);
      if (take) link.send(page.question, take);
      if (page.askedOver === link && page.reply === null) {
        page.askedOver = null;
        this.#unasked.add(page);
      }
      this.#strike(page, link);
    }
    this.#askServer();
  }

  /** `take` gets the answer to SCAN for the next page of a part, never during this call. */
  ask(link: ServerLink, { cursor, pageKeys }: ScanPart, take: TakeReply): void {
    const question = encodeCommand(['SCAN', cursor, 'COUNT', `${pageKeys}`]);
    const isShared = this.#links.size > 1 && this.#links.has(link);
    const page = this.#pages.get(cursor) ?? (isShared ? this.#add(cursor, question) : null);
    if (page?.owed.get(link) !== null) {
      link.send(question, take);
      return;
    }
    page.owed.set(link, take);
    if (page.askedOver === null) this.#unasked.add(page);
    this.#hand(page);
  }

  #add(cursor: string, question: Buffer): Page {
    const owed = new Map([...this.#links].map((link) => [link, null]));
    const page = { cursor, question, owed, askedOver: null, reply: null };
    this.#pages.set(cursor, page);
    return page;
  }

  /** Gives a page, if it has come, to those who have asked for it. */
  #hand(page: Page): void {
    const { reply } = page;
    for (const [link, take] of page.owed) {
      if (reply === null || take === null) continue;
      queueMicrotask(() => take(reply, 0, reply.length));
      this.#strike(page, link);
    }
    this.#askServer();
  }

  #strike(page: Page, link: ServerLink): void {
    if (!page.owed.delete(link) || page.owed.size > 0) return;
    this.#pages.delete(page.cursor);
    this.#keptBytes -= page.reply?.length ?? 0;
    this.#cancelWait?.();
    this.#cancelWait = null;
  }

  #askServer(): void {
    if (this.#keptBytes > KEPT_BYTES_MAX) {
      this.#cancelWait ??= this.#clock.after(WAIT_MS_MAX, () => this.#leaveSlowest());
      return;
    }
    for (const page of this.#unasked) {
      const [link = null] = [...page.owed].find(([, take]) => take !== null) ?? [];
      page.askedOver = link;
      link?.send(page.question, (bytes, start, end) => {
        if (page.askedOver !== link) return;
        page.reply = Buffer.from(bytes.subarray(start, end));
        this.#keptBytes += page.reply.length;
        this.#hand(page);
      });
    }
    this.#unasked.clear();
  }

  #leaveSlowest(): void {
    this.#cancelWait = null;
    const [oldest] = this.#pages.values();
    for (const link of oldest?.owed.keys() ?? []) this.leave(link);
  }
}
