import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import type { ScanPartition } from './scan-partitions.ts';
import type { ServerLink, ReplyCallback } from '../protocol/server-link.ts';

/** Faster transfers wait while this many bytes of pages are buffered for slower ones. */
const BUFFERED_BYTES_MAX = 2 * 1024 * 1024;
/** A transfer that blocks the others for this long continues with its own scan. */
const WAIT_MS_MAX = 2000;

interface Page {
  readonly cursor: string;
  readonly request: Buffer;
  /** The transfers that have not received this page, each with its callback once it has requested it. */
  readonly waiters: Map<ServerLink, ReplyCallback | null>;
  requestedVia: ServerLink | null;
  reply: Buffer | null;
}

/**
 * Shares one SCAN among several transfers, each identified by its source connection. They start with the same
 * cursors and get the same replies, so they request the same pages: the first request goes to the server, and the
 * page is buffered for the rest. Each transfer keeps its own cursors and can continue alone at any time.
 */
export class SharedScan {
  readonly #clock: Clock;
  readonly #links = new Set<ServerLink>();
  /** Keyed by cursor, oldest first. */
  readonly #pages = new Map<string, Page>();
  readonly #unrequested = new Set<Page>();
  #bufferedBytes = 0;
  #cancelWait: CancelTimer | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Adds a transfer. It must see every write made since before the first shared page is requested. */
  join(link: ServerLink): void {
    this.#links.add(link);
  }

  /** Removes a transfer. It scans on its own from now on, and the others stop using its connection. */
  leave(link: ServerLink): void {
    this.#links.delete(link);
    for (const page of this.#pages.values()) {
      const onReply = page.waiters.get(link);
      if (onReply) link.send(page.request, onReply);
      if (page.requestedVia === link && page.reply === null) {
        page.requestedVia = null;
        this.#unrequested.add(page);
      }
      this.#removeWaiter(page, link);
    }
    this.#sendRequests();
  }

  /** Requests the next page of a partition. `onReply` is always called asynchronously. */
  requestPage(link: ServerLink, { cursor, pageKeys }: ScanPartition, onReply: ReplyCallback): void {
    const request = encodeCommand(['SCAN', cursor, 'COUNT', `${pageKeys}`]);
    const isShared = this.#links.size > 1 && this.#links.has(link);
    const page = this.#pages.get(cursor) ?? (isShared ? this.#add(cursor, request) : null);
    if (page?.waiters.get(link) !== null) {
      link.send(request, onReply);
      return;
    }
    page.waiters.set(link, onReply);
    if (page.requestedVia === null) this.#unrequested.add(page);
    this.#deliver(page);
  }

  #add(cursor: string, request: Buffer): Page {
    const waiters = new Map([...this.#links].map((link) => [link, null]));
    const page = { cursor, request, waiters, requestedVia: null, reply: null };
    this.#pages.set(cursor, page);
    return page;
  }

  /** Delivers a page, if it has arrived, to the transfers that have requested it. */
  #deliver(page: Page): void {
    const { reply } = page;
    for (const [link, onReply] of page.waiters) {
      if (reply === null || onReply === null) continue;
      queueMicrotask(() => onReply(reply, 0, reply.length));
      this.#removeWaiter(page, link);
    }
    this.#sendRequests();
  }

  #removeWaiter(page: Page, link: ServerLink): void {
    if (!page.waiters.delete(link) || page.waiters.size > 0) return;
    this.#pages.delete(page.cursor);
    this.#bufferedBytes -= page.reply?.length ?? 0;
    this.#cancelWait?.();
    this.#cancelWait = null;
  }

  #sendRequests(): void {
    if (this.#bufferedBytes > BUFFERED_BYTES_MAX) {
      this.#cancelWait ??= this.#clock.after(WAIT_MS_MAX, () => this.#leaveSlowest());
      return;
    }
    for (const page of this.#unrequested) {
      const [link = null] = [...page.waiters].find(([, onReply]) => onReply !== null) ?? [];
      page.requestedVia = link;
      link?.send(page.request, (bytes, start, end) => {
        if (page.requestedVia !== link) return;
        page.reply = Buffer.from(bytes.subarray(start, end));
        this.#bufferedBytes += page.reply.length;
        this.#deliver(page);
      });
    }
    this.#unrequested.clear();
  }

  #leaveSlowest(): void {
    this.#cancelWait = null;
    const [oldest] = this.#pages.values();
    for (const link of oldest?.waiters.keys() ?? []) this.leave(link);
  }
}
