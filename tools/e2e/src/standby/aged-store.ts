import { Buffer } from 'node:buffer';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { onTestFinished } from 'vitest';

const PAGE_NAMES = 1000;

/** The part of S3 that an archive uses, with a delay. It makes an object only when that is read, so it can have weeks of them. */
export class AgedStore {
  readonly location = 's3://backups';
  /** The number of requests so far. */
  requests = 0;
  readonly #objects = new Map<string, Buffer | (() => Buffer)>();
  /** Sorted, or `null` until the next listing. */
  #names: string[] | null = null;
  readonly #delayMs: number;

  constructor(delayMs: number) {
    this.#delayMs = delayMs;
  }

  get size(): number {
    return this.#objects.size;
  }

  has(name: string): boolean {
    return this.#objects.has(name);
  }

  set(name: string, object: Buffer | (() => Buffer)): void {
    if (!this.has(name)) this.#names?.splice(this.#findAfter(name), 0, name);
    this.#objects.set(name, object);
  }

  delete(name: string): void {
    if (this.#objects.delete(name)) this.#names?.splice(this.#findAfter(name) - 1, 1);
  }

  /** Serves until the test ends, and returns the variables with which a command reaches it. */
  async listen(): Promise<Record<string, string>> {
    const server = createServer((request, response) => {
      this.#handle(request, response).catch(() => response.destroy());
    });
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = server.address();
    const port = typeof address === 'object' ? address?.port : 0;
    return {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
      AWS_ACCESS_KEY_ID: 'id',
      AWS_SECRET_ACCESS_KEY: 'secret',
    };
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams: query } = new URL(request.url ?? '', 'http://store');
    const name = pathname.replace(/^\/backups\/?/, '');
    const body = await buffer(request);
    this.requests++;
    await wait(this.#delayMs);
    if (query.has('list-type')) return response.end(this.#list(query));
    if (query.has('delete')) {
      for (const [, key = ''] of String(body).matchAll(/<Key>([^<]*)/g)) this.delete(key);
      return response.end('<DeleteResult/>');
    }
    if (request.headers['if-none-match'] && this.has(name)) return response.writeHead(412).end();
    if (request.method === 'PUT') this.set(name, body);
    if (request.method === 'DELETE') this.delete(name);
    if (request.method !== 'GET') return response.end();
    const object = this.#objects.get(name);
    if (object === undefined)
      return response.writeHead(404).end('<Error><Code>NoSuchKey</Code></Error>');
    return response.end(Buffer.isBuffer(object) ? object : object());
  }

  #list(query: URLSearchParams): string {
    const prefix = query.get('prefix') ?? '';
    const after = query.get('continuation-token') ?? query.get('start-after') ?? '';
    const start = this.#findAfter(after > prefix ? after : prefix);
    const names = this.#sorted
      .slice(start, start + PAGE_NAMES + 1)
      .filter((name) => name.startsWith(prefix));
    const page = names.slice(0, PAGE_NAMES);
    const keys = page.map((name) => `<Contents><Key>${name}</Key></Contents>`).join('');
    return `<ListBucketResult><IsTruncated>${names.length > PAGE_NAMES}</IsTruncated><NextContinuationToken>${page.at(-1) ?? ''}</NextContinuationToken>${keys}</ListBucketResult>`;
  }

  get #sorted(): string[] {
    return (this.#names ??= [...this.#objects.keys()].toSorted());
  }

  #findAfter(name: string): number {
    const names = this.#sorted;
    let [low, high] = [0, names.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((names[middle] ?? '') > name) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
