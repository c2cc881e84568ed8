import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type Fields, asFields, asString, valueAt } from './fields.ts';
import {
  hasLabels,
  ObjectStore,
  type ObjectRef,
  type StubEvent,
  StubApiError,
} from './object-store.ts';

/** An in-process Kubernetes API server. It stores objects but runs no controllers. */
export interface KubernetesStub {
  /** `http://127.0.0.1:port`. */
  readonly server: string;
  readonly store: ObjectStore;
  /** Called before each request. If it returns an error, that error is sent as the response. */
  onRequest: (method: string, path: string) => StubApiError | null;
  /** Number of mutating requests, excluding those for leases. */
  readonly writes: number;
  /** Bearer tokens whose role lacks the verb `create`. */
  readonly cannotCreate: Set<string>;
  /** Closes all open watches. */
  dropWatches(): void;
  [Symbol.asyncDispose](): Promise<void>;
}

interface Route extends ObjectRef {
  readonly apiVersion: string;
  /** The subresource, such as `status`. */
  readonly part: string;
  readonly query: URLSearchParams;
}

/** Starts a stub API server with the semantics that controllers rely on. Most kinds are not validated. */
export async function startKubernetesStub(): Promise<KubernetesStub> {
  const stub = new StubServer();
  await stub.listen();
  return stub;
}

class StubServer implements KubernetesStub {
  readonly store: ObjectStore = new ObjectStore(Date.now);
  onRequest: (method: string, path: string) => StubApiError | null = () => null;
  writes = 0;
  readonly cannotCreate = new Set<string>();
  readonly #watches = new Set<ServerResponse>();
  readonly #server = createServer((request, response) => {
    void this.#respond(request, response);
  });

  get server(): string {
    const bound = this.#server.address();
    return `http://127.0.0.1:${typeof bound === 'object' ? (bound?.port ?? 0) : 0}`;
  }

  async listen(): Promise<void> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
  }

  dropWatches(): void {
    for (const response of this.#watches) response.end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
    await once(this.#server, 'close');
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const { method = 'GET', url = '/' } = request;
      const body = await readBody(request);
      const injected = this.onRequest(method, url);
      if (injected !== null) throw injected;
      const route = parseRoute(url);
      this.#authorize(request, route);
      if (method !== 'GET' && route.plural !== 'leases') this.writes += 1;
      if (route.query.get('watch') === 'true') return this.#watch(route, response);
      send(response, method === 'POST' ? 201 : 200, this.#handle(method, route, body));
    } catch (error) {
      if (!(error instanceof StubApiError)) throw error;
      const { status, reason, message } = error;
      const content = { apiVersion: 'v1', kind: 'Status', status: 'Failure', metadata: {} };
      send(response, status, { ...content, code: status, reason, message });
    }
  }

  #authorize({ method, headers }: IncomingMessage, route: Route): void {
    if (!this.cannotCreate.has(headers.authorization?.replace('Bearer ', '') ?? '')) return;
    // A server-side apply creates an object that is missing.
    if (method === 'POST' || (method === 'PATCH' && this.store.get(route) === null))
      throw new StubApiError(403, 'Forbidden', `cannot create resource "${route.plural}"`);
  }

  #handle(method: string, route: Route, body: Fields): Fields {
    const { store } = this;
    const change = { fields: body, isStatus: route.part === 'status' };
    if (method === 'GET' && route.name === '') return this.#list(route);
    switch (method) {
      case 'GET': {
        const found = store.get(route);
        if (found !== null) return found;
        throw new StubApiError(404, 'NotFound', `${route.plural} "${route.name}" not found`);
      }
      case 'POST': {
        if (route.part === 'eviction') return this.#evict(route);
        const name = asString(valueAt(body, ['metadata', 'name']));
        return store.create({ ...route, name }, body);
      }
      case 'PUT':
        return store.replace(route, change);
      case 'PATCH': {
        const manager = route.query.get('fieldManager');
        return manager === null ? store.patch(route, change) : store.apply(route, change, manager);
      }
      default: {
        const uid = valueAt(body, ['preconditions', 'uid']);
        const grace = body['gracePeriodSeconds'];
        return store.remove(route, {
          ...(typeof uid === 'string' ? { uid } : {}),
          ...(typeof grace === 'number' ? { graceSeconds: grace } : {}),
        });
      }
    }
  }

  #list({ plural, namespace, query, apiVersion }: Route): Fields {
    const selector = query.get('labelSelector') ?? '';
    const items = this.store.list(plural, namespace).filter((item) => hasLabels(item, selector));
    const metadata = { resourceVersion: `${this.store.version}` };
    return { apiVersion, kind: 'List', metadata, items };
  }

  /** Evicts a pod, treating every disruption budget as `maxUnavailable: 1`. */
  #evict(route: Route): Fields {
    const pod = this.store.get(route);
    const budgets = this.store.list('poddisruptionbudgets', route.namespace).map((budget) => {
      const labels = asFields(valueAt(budget, ['spec', 'selector', 'matchLabels']));
      return Object.entries(labels)
        .map(([name, value]) => `${name}=${asString(value)}`)
        .join(',');
    });
    const isShort = budgets
      .filter((selector) => pod !== null && hasLabels(pod, selector))
      .some((selector) =>
        this.store
          .list('pods', route.namespace)
          .some((other) => hasLabels(other, selector) && !isPodReady(other)),
      );
    if (isShort) throw new StubApiError(429, 'TooManyRequests', 'it would violate the budget');
    this.store.remove(route, {});
    return { apiVersion: 'v1', kind: 'Status', metadata: {}, status: 'Success' };
  }

  #watch({ plural, namespace, query }: Route, response: ServerResponse): void {
    const selector = query.get('labelSelector') ?? '';
    let lastVersion = 0;
    const sendEvent = (event: StubEvent): void => {
      const { type, object, version } = event;
      if (version <= lastVersion || response.writableEnded) return;
      lastVersion = version;
      const isInside = namespace === '' || valueAt(object, ['metadata', 'namespace']) === namespace;
      if (event.plural !== plural || !isInside || !hasLabels(object, selector)) return;
      response.write(`${JSON.stringify({ type, object })}\n`);
    };
    const missed = this.store.since(Number(query.get('resourceVersion') ?? 0));
    response.writeHead(200, { 'content-type': 'application/json' });
    response.flushHeaders();
    for (const event of missed) sendEvent(event);
    const end = this.store.listen(sendEvent);
    this.#watches.add(response);
    response.on('close', () => {
      end();
      this.#watches.delete(response);
    });
  }
}

/** Checks whether a pod is ready and not terminating. */
function isPodReady(pod: Fields): boolean {
  const conditions = valueAt(pod, ['status', 'conditions']);
  const isEnding = valueAt(pod, ['metadata', 'deletionTimestamp']) !== undefined;
  const all: readonly unknown[] = Array.isArray(conditions) ? conditions : [];
  return (
    !isEnding && all.map(asFields).some(({ type, status }) => type === 'Ready' && status === 'True')
  );
}

/** Parses `/api/v1` or `/apis/GROUP/VERSION`, followed by `[/namespaces/NS]/RESOURCE[/NAME[/SUBRESOURCE]]`. */
function parseRoute(url: string): Route {
  const { pathname, searchParams: query } = new URL(url, 'http://stub');
  const [root, ...segments] = pathname.split('/').filter((segment) => segment !== '');
  const versionLength = root === 'api' ? 1 : 2;
  const apiVersion = segments.slice(0, versionLength).join('/');
  const rest = segments.slice(versionLength);
  const isInside = rest[0] === 'namespaces' && rest.length > 2;
  const [plural = '', name = '', part = ''] = isInside ? rest.slice(2) : rest;
  return { apiVersion, plural, name, part, namespace: isInside ? (rest[1] ?? '') : '', query };
}

async function readBody(request: IncomingMessage): Promise<Fields> {
  request.setEncoding('utf8');
  let text = '';
  for await (const part of request) text += String(part);
  return text === '' ? {} : asFields(JSON.parse(text));
}

function send(response: ServerResponse, status: number, content: Fields): void {
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify(content));
}
