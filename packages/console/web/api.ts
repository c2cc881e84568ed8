import { signal } from '@preact/signals';
import { createContext } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { getErrorMessage } from '@undermoon/runtime';

import type { ApiError, ConsoleRoutes, Session, UpstreamRoutes } from '../src/api-types.ts';

const TOKEN_KEY = 'undermoon-token';
const POLL_INTERVAL_MS = 1000;
const POLL_TIMEOUT_MS = 8000;
/** A refresh is overdue after this long, or on a slow network after twice the time that the previous one took. */
const POLL_LATE_MS = 2000;
/** Routes with another interval. Those that show a failover are polled faster than the server collects. */
const POLL_INTERVALS_MS: Partial<Record<Route, number>> = {
  'GET api/session': 10_000,
  'GET api/overview': 500,
  'GET api/topology': 500,
  'GET api/events': 500,
};

type Routes = ConsoleRoutes & UpstreamRoutes;
type Route = keyof Routes;
type Reply<R extends Route> = Routes[R]['response'];
type Params = Record<string, string | number | undefined>;

/** The latest reply of a route, and the error if the latest request failed. Both are `null` while loading. */
export interface Polled<Data> {
  readonly data: Data | null;
  readonly error: string | null;
  /** True while the response to a refresh is overdue. */
  readonly isLate?: boolean;
}

export const SessionContext = createContext<Session | null>(null);

/** `null` while the console is usable. Otherwise the login is shown, with this text as the error if there is any. */
export const loginPrompt = signal<string | null>(null);

/** What messages call the program that serves the page. */
export const serverName = signal<'broker' | 'proxy'>('broker');

let clockOffsetMs = 0;

/** Returns the broker's time in Unix milliseconds, which may differ from the browser's. */
export function getServerTime(): number {
  return Date.now() + clockOffsetMs;
}

/** Keeps a token for this tab. If the broker rejects it, the login returns. */
export function signIn(token: string): void {
  sessionStorage.setItem(TOKEN_KEY, token);
  loginPrompt.value = null;
}

export function signOut(reason = ''): void {
  sessionStorage.removeItem(TOKEN_KEY);
  loginPrompt.value = reason;
}

/** Resolves with a successful or a 304 response, and throws the broker's message for any other. */
async function send(url: string, init: RequestInit): Promise<Response> {
  const token = sessionStorage.getItem(TOKEN_KEY);
  const headers = new Headers(init.headers);
  if (token !== null) headers.set('authorization', `Bearer ${token}`);
  const response = await fetch(url, { ...init, headers, cache: 'no-store' }).catch(() => {
    throw new Error(`The ${serverName.value} did not respond.`);
  });
  const time = response.headers.get('x-undermoon-time');
  if (time !== null) clockOffsetMs = Number(time) - Date.now();
  if (response.status < 400) return response;
  if (response.status === 401 && loginPrompt.value === null) {
    signOut(
      token === null
        ? ''
        : `The ${serverName.value} rejected this token. It may be mistyped or revoked.`,
    );
  }
  const body = await readJson<Partial<ApiError>>(response).catch(() => null);
  const message =
    body?.message ?? `The ${serverName.value} responded with status ${response.status}.`;
  throw new Error(message, { cause: body?.error });
}

/** The server is built from the same contract, so its replies are not validated. */
function readJson<Body>(response: Response): Promise<Body> {
  return response.json();
}

export async function post<R extends Extract<Route, `POST ${string}`>>(
  route: R,
  body: ConsoleRoutes[R]['body'],
): Promise<Reply<R>> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' } };
  return readJson(await send(toUrl(route, {}), { ...init, body: JSON.stringify(body) }));
}

function toUrl(route: Route, { name = '', ...query }: Params): string {
  const path = route.replace(/^\w+ /, '').replace(':name', encodeURIComponent(name));
  const search = Object.entries(query).flatMap(([key, value]) =>
    value === undefined ? [] : [`${key}=${encodeURIComponent(value)}`],
  );
  return search.length === 0 ? path : `${path}?${search.join('&')}`;
}

/**
 * Polls a route while the component is mounted and the tab is visible. After an error it keeps the last reply and
 * continues to poll, which is how the page reconnects.
 * @param params `name` goes into the path, and the others into the query.
 */
export function usePoll<R extends Extract<Route, `GET ${string}`>>(
  route: R,
  params: Params = {},
): Polled<Reply<R>> {
  const url = toUrl(route, params);
  const [state, setState] = useState<Polled<Reply<R>> & { url: string }>();
  useEffect(() => {
    let isStopped = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let etag: string | null = null;
    let data: Reply<R> | null = null;
    let error: string | null = null;
    let lateMs = POLL_LATE_MS;
    const refresh = async () => {
      const startedAt = performance.now();
      const lateTimer = setTimeout(() => {
        if (!isStopped) setState({ url, data, error, isLate: true });
      }, lateMs);
      try {
        const headers = etag === null ? {} : { 'if-none-match': etag };
        const response = await send(url, { headers, signal: AbortSignal.timeout(POLL_TIMEOUT_MS) });
        if (response.status !== 304) data = await readJson<Reply<R>>(response);
        etag = response.headers.get('etag') ?? etag;
        error = null;
      } catch (thrown) {
        const isLoading = data === null && thrown instanceof Error && thrown.cause === 'LOADING';
        error = isLoading ? null : getErrorMessage(thrown);
      }
      clearTimeout(lateTimer);
      lateMs = Math.max(POLL_LATE_MS, 2 * (performance.now() - startedAt));
      if (!isStopped) setState({ url, data, error });
    };
    const poll = async () => {
      if (!document.hidden || data === null) await refresh();
      const intervalMs = data === null || error !== null ? undefined : POLL_INTERVALS_MS[route];
      if (!isStopped) timer = setTimeout(() => void poll(), intervalMs ?? POLL_INTERVAL_MS);
    };
    void poll();
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [url]);
  return state?.url === url ? state : { data: null, error: null };
}
