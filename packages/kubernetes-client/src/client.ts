import { getErrorMessage, isInstance, rejectUnknownOptions } from '@undermoon/runtime';
import { Agent, request, type Dispatcher } from 'undici';
import * as z from 'zod';
import type { KubernetesConnection } from './connection.ts';
import { KubernetesError } from './errors.ts';
import type { Kind } from './kinds.ts';
import { type KubernetesObject, objectSchema, type WatchEvent } from './objects.ts';
import { sendWithRetries } from './retry-after.ts';

const PAGE_SIZE = 500;
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;
const WATCH_SECONDS = 300;

/** Schema of one page of a list response. */
const listSchema = z.object({
  metadata: z.object({ continue: z.string().optional(), resourceVersion: z.string() }),
  items: z
    .array(z.record(z.string(), z.unknown()))
    .nullable()
    .transform((items) => items ?? []),
});

/** Schema of one line in a watch stream. */
const watchLineSchema = z.object({ type: z.string(), object: z.unknown() });

/** Filters for `list` and `watch`. */
export interface ListOptions {
  /** Defaults to all namespaces. */
  readonly namespace?: string | undefined;
  readonly labelSelector?: string;
  /** For example `reason=FailedCreate`. Each kind supports different fields. */
  readonly fieldSelector?: string;
}

/** Options for server-side apply. */
export interface ApplyOptions {
  /** Owner of the applied fields. Fields that this manager applied earlier and now omits are removed. */
  readonly fieldManager: string;
  readonly subresource?: 'status';
}

/** Options for deleting an object. */
export interface RemoveOptions {
  /** Deletes the object only if it has this UID, which protects a newer object of the same name. */
  readonly uid?: string | undefined;
  /** Grace period before the object is deleted. 0 forces immediate deletion. */
  readonly graceSeconds?: number;
}

/** Options for `watch`. */
export interface WatchOptions extends ListOptions {
  /** The version to start from, usually the one returned by `list`. */
  readonly resourceVersion: string;
  readonly signal: AbortSignal;
}

/** A minimal Kubernetes API client. Failed requests reject with `KubernetesError`. */
export interface KubernetesClient extends AsyncDisposable {
  /** Returns the object, or `null` if it does not exist. */
  get(kind: Kind, name: string, namespace?: string): Promise<KubernetesObject | null>;
  /** Lists all matching objects, following pagination. */
  list(
    kind: Kind,
    options?: ListOptions,
  ): Promise<{
    readonly items: readonly KubernetesObject[];
    readonly resourceVersion: string;
  }>;
  /** Creates an object. Rejects with 409 `AlreadyExists` if the name is taken. */
  create(kind: Kind, object: KubernetesObject): Promise<KubernetesObject>;
  /** Replaces an object. Rejects with 409 `Conflict` if its `resourceVersion` is stale. */
  replace(kind: Kind, object: KubernetesObject): Promise<KubernetesObject>;
  /** Creates or updates an object with server-side apply, overriding conflicting field managers. */
  apply(kind: Kind, object: KubernetesObject, options: ApplyOptions): Promise<KubernetesObject>;
  /** Deletes an object. Resolves once deletion has started, or if the object does not exist. */
  remove(kind: Kind, name: string, namespace?: string, options?: RemoveOptions): Promise<void>;
  /** Yields the changes after `resourceVersion`, then an `ended` event. Aborting the signal stops it without one. */
  watch(kind: Kind, options: WatchOptions): AsyncGenerator<WatchEvent, void, undefined>;
  /** Returns a client on the same connections, whose requests also end when `signal` aborts. */
  withSignal(signal: AbortSignal): KubernetesClient;
  /** Closes all connections. */
  close(): Promise<void>;
}

/**
 * Creates a client that connects on first use. `timeoutMs` applies to each request, including the waits that the server asks for with
 * `Retry-After`, and defaults to 10,000.
 * @throws RangeError with the code `INVALID_OPTION` for an unknown option.
 */
export function createKubernetesClient(
  connection: KubernetesConnection,
  options: { readonly timeoutMs?: number } = {},
): KubernetesClient {
  rejectUnknownOptions(connection, { server: 0, token: 0, ca: 0 } satisfies Record<
    keyof KubernetesConnection,
    0
  >);
  rejectUnknownOptions(options, { timeoutMs: 0 });
  const { timeoutMs = 10_000 } = options;
  const agent = new Agent({
    // After a timeout, HTTP/2 would send the retry over the same dead connection.
    allowH2: false,
    connect: { timeout: timeoutMs, ...(connection.ca === null ? {} : { ca: connection.ca }) },
    maxResponseSize: MAX_RESPONSE_BYTES,
    // A watch can be idle for its entire duration.
    bodyTimeout: 0,
    headersTimeout: timeoutMs,
  });
  return new Client(connection, timeoutMs, agent, []);
}

interface Call {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly path: string;
  readonly body?: unknown;
  readonly contentType?: string;
}

class Client implements KubernetesClient {
  readonly #connection: KubernetesConnection;
  readonly #timeoutMs: number;
  readonly #agent: Agent;
  readonly #signals: readonly AbortSignal[];

  constructor(
    connection: KubernetesConnection,
    timeoutMs: number,
    agent: Agent,
    signals: readonly AbortSignal[],
  ) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
    this.#agent = agent;
    this.#signals = signals;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async get(kind: Kind, name: string, namespace?: string): Promise<KubernetesObject | null> {
    try {
      return toObject(await this.#send({ method: 'GET', path: buildPath(kind, namespace, name) }));
    } catch (error) {
      if (error instanceof KubernetesError && error.status === 404) return null;
      throw error;
    }
  }

  async list(
    kind: Kind,
    options: ListOptions = {},
  ): Promise<{ items: KubernetesObject[]; resourceVersion: string }> {
    const items: KubernetesObject[] = [];
    let next: string | undefined;
    for (;;) {
      const query = buildQuery(options);
      query.set('limit', String(PAGE_SIZE));
      if (next !== undefined) query.set('continue', next);
      const path = `${buildPath(kind, options.namespace)}?${query.toString()}`;
      const page = listSchema.parse(await this.#send({ method: 'GET', path }));
      const { apiVersion, kind: name } = kind;
      for (const item of page.items) items.push(toObject({ apiVersion, kind: name, ...item }));
      next = page.metadata.continue;
      if (next === undefined || next === '') {
        return { items, resourceVersion: page.metadata.resourceVersion };
      }
    }
  }

  async create(kind: Kind, object: KubernetesObject): Promise<KubernetesObject> {
    const path = buildPath(kind, object.metadata.namespace);
    return toObject(await this.#send({ method: 'POST', path, body: object }));
  }

  async replace(kind: Kind, object: KubernetesObject): Promise<KubernetesObject> {
    const path = buildPath(kind, object.metadata.namespace, object.metadata.name);
    return toObject(await this.#send({ method: 'PUT', path, body: object }));
  }

  async apply(
    kind: Kind,
    object: KubernetesObject,
    { fieldManager, subresource }: ApplyOptions,
  ): Promise<KubernetesObject> {
    const { name, namespace } = object.metadata;
    const suffix = subresource === undefined ? '' : `/${subresource}`;
    const query = new URLSearchParams({ fieldManager, force: 'true' });
    return toObject(
      await this.#send({
        method: 'PATCH',
        path: `${buildPath(kind, namespace, name)}${suffix}?${query.toString()}`,
        body: object,
        // Older API servers accept only YAML here, and JSON is valid YAML.
        contentType: 'application/apply-patch+yaml',
      }),
    );
  }

  async remove(
    kind: Kind,
    name: string,
    namespace?: string,
    { uid, graceSeconds }: RemoveOptions = {},
  ): Promise<void> {
    const body = {
      apiVersion: 'v1',
      kind: 'DeleteOptions',
      propagationPolicy: 'Background',
      ...(uid === undefined ? {} : { preconditions: { uid } }),
      ...(graceSeconds === undefined ? {} : { gracePeriodSeconds: graceSeconds }),
    };
    try {
      await this.#send({ method: 'DELETE', path: buildPath(kind, namespace, name), body });
    } catch (error) {
      if (error instanceof KubernetesError && error.status === 404) return;
      throw error;
    }
  }

  async *watch(
    kind: Kind,
    { resourceVersion, signal: stop, ...options }: WatchOptions,
  ): AsyncGenerator<WatchEvent, void, undefined> {
    const signal = this.#signals.length === 0 ? stop : AbortSignal.any([stop, ...this.#signals]);
    const query = buildQuery(options);
    query.set('watch', 'true');
    query.set('allowWatchBookmarks', 'true');
    query.set('resourceVersion', resourceVersion);
    query.set('timeoutSeconds', String(WATCH_SECONDS));
    const path = `${buildPath(kind, options.namespace)}?${query.toString()}`;
    try {
      const response = await this.#request({ method: 'GET', path }, signal);
      for await (const line of readLines(response.body)) {
        const event = parseWatchEvent(line);
        yield event;
        if (event.type === 'ended') return;
      }
    } catch (error) {
      if (signal.aborted) return;
      throw toError(error);
    }
    if (!signal.aborted) yield { type: 'ended', object: null };
  }

  withSignal(signal: AbortSignal): KubernetesClient {
    return new Client(this.#connection, this.#timeoutMs, this.#agent, [...this.#signals, signal]);
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }

  async #send(call: Call): Promise<unknown> {
    const [end, signals] = [
      new AbortController(),
      [AbortSignal.timeout(this.#timeoutMs), ...this.#signals],
    ];
    // AbortSignal.any would leave an entry for each request in a signal that lasts for weeks.
    const abort = (): void => end.abort(signals.find(({ aborted }) => aborted)?.reason);
    for (const signal of signals) signal.addEventListener('abort', abort);
    if (signals.some(({ aborted }) => aborted)) abort();
    try {
      const response = await this.#request(call, end.signal);
      return JSON.parse(await response.body.text());
    } catch (error) {
      throw toError(error);
    } finally {
      for (const signal of signals) signal.removeEventListener('abort', abort);
    }
  }

  /** Resolves with a successful response. */
  #request(call: Call, signal: AbortSignal): Promise<Dispatcher.ResponseData> {
    const isWrite = call.method !== 'GET';
    return sendWithRetries(() => this.#requestOnce(call, signal), { isWrite, signal });
  }

  #requestOnce(call: Call, signal: AbortSignal): Promise<Dispatcher.ResponseData> {
    signal.throwIfAborted();
    const { server, token } = this.#connection;
    return request(`${server}${call.path}`, {
      method: call.method,
      dispatcher: this.#agent,
      signal,
      headers: {
        accept: 'application/json',
        ...(token === null ? {} : { authorization: `Bearer ${token()}` }),
        ...(call.body === undefined
          ? {}
          : { 'content-type': call.contentType ?? 'application/json' }),
      },
      body: call.body === undefined ? null : JSON.stringify(call.body),
    });
  }
}

function buildPath(kind: Kind, namespace?: string, name?: string): string {
  const root = kind.apiVersion.includes('/') ? '/apis' : '/api';
  const scope = namespace === undefined ? '' : `/namespaces/${encodeURIComponent(namespace)}`;
  const last = name === undefined ? '' : `/${encodeURIComponent(name)}`;
  return `${root}/${kind.apiVersion}${scope}/${kind.plural}${last}`;
}

function buildQuery({ labelSelector, fieldSelector }: ListOptions): URLSearchParams {
  return new URLSearchParams({
    ...(labelSelector === undefined ? {} : { labelSelector }),
    ...(fieldSelector === undefined ? {} : { fieldSelector }),
  });
}

async function* readLines(body: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const bytes of body) {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_RESPONSE_BYTES) {
      throw new KubernetesError(200, 'TooLarge', 'watch event exceeds the size limit');
    }
    yield* lines.filter((line) => line !== '');
  }
}

const EVENT_TYPES: Readonly<Record<string, WatchEvent['type']>> = {
  ADDED: 'added',
  MODIFIED: 'modified',
  DELETED: 'deleted',
  BOOKMARK: 'bookmark',
};

function parseWatchEvent(line: string): WatchEvent {
  const { type, object } = watchLineSchema.parse(JSON.parse(line));
  const eventType = EVENT_TYPES[type];
  // Any other type is an error event, such as an expired resourceVersion.
  return eventType === undefined
    ? { type: 'ended', object: null }
    : { type: eventType, object: toObject(object) };
}

const toObject = (value: unknown): KubernetesObject => objectSchema.parse(value);

function toError(error: unknown): KubernetesError {
  if (error instanceof KubernetesError) return error;
  const isTimeout = isInstance(error, Error) && /Timeout/.test(error.name);
  if (isTimeout) {
    const message = 'request to the API server timed out';
    return new KubernetesError(0, 'Timeout', message, { cause: error });
  }
  if (isInstance(error, Error) && error.name === 'AbortError')
    return new KubernetesError(0, 'Aborted', 'request to the API server was aborted');
  const reason = getErrorMessage(error);
  const message = `cannot reach the API server: ${reason}`;
  return new KubernetesError(0, 'Unreachable', message, { cause: error });
}
