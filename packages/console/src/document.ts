import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';

import type { ConsoleRequest, ConsoleResponse } from '@undermoon/broker-api';

const compress = promisify(gzip);
const COMPRESSED_BYTES_MIN = 1024;
// Views are compressed every second. Higher levels take twice as long and save a few percent.
const VIEW_LEVEL = 3;
const VIEWS_PER_SOURCE_MAX = 256;

/** A response body that is hashed and compressed once, however many pages request it. */
export class Document {
  readonly #body: Buffer;
  readonly #type: string;
  readonly #level: number;
  readonly #etag: string;
  #compressed: Promise<Buffer> | null = null;

  constructor(body: Buffer, type: string, level: number) {
    this.#body = body;
    this.#type = type;
    this.#level = level;
    this.#etag = `W/"${createHash('sha1').update(body).digest('base64url')}"`;
  }

  static fromJson(value: unknown): Document {
    return new Document(Buffer.from(JSON.stringify(value)), 'application/json', VIEW_LEVEL);
  }

  /** Responds with 304 if the client has this version. Compression runs outside the main thread. */
  async respond(
    request: Pick<ConsoleRequest, 'headers'>,
    extraHeaders: Readonly<Record<string, string>>,
  ): Promise<ConsoleResponse> {
    const common = { ...extraHeaders, etag: this.#etag, vary: 'accept-encoding' };
    if (request.headers['if-none-match'] === this.#etag) return { status: 304, headers: common };
    const headers = { ...common, 'content-type': this.#type };
    const acceptsGzip = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(
      String(request.headers['accept-encoding']),
    );
    if (!acceptsGzip || this.#body.length < COMPRESSED_BYTES_MIN) {
      return { status: 200, headers, body: this.#body };
    }
    this.#compressed ??= compress(this.#body, { level: this.#level });
    const body = await this.#compressed;
    return { status: 200, headers: { ...headers, 'content-encoding': 'gzip' }, body };
  }
}

/** Keeps the views of an immutable source for as long as that source is in use. */
export class ViewCache {
  readonly #views = new WeakMap<object, Map<string, Promise<Document>>>();

  /** `key` must contain everything but `source` that the view depends on, including the caller's rights. */
  get(source: object, key: readonly unknown[], build: () => unknown): Promise<Document> {
    const views = this.#views.get(source) ?? new Map<string, Promise<Document>>();
    this.#views.set(source, views);
    const name = JSON.stringify(key);
    const cached = views.get(name);
    if (cached !== undefined) return cached;
    if (views.size >= VIEWS_PER_SOURCE_MAX) views.clear();
    const view = (async () => Document.fromJson(await build()))();
    views.set(name, view);
    view.catch(() => views.delete(name));
    return view;
  }
}
