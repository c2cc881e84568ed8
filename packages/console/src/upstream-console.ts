// undermoon-proxy bundles this module, so it must import nothing that needs zod or the broker's client.
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';

import type { ConsoleResponse } from '@undermoon/broker-api';
import { findUnknownOption, getErrorMessage, silentLogger, type Logger } from '@undermoon/runtime';
import {
  hasLocalHostHeader,
  isLoopbackHost,
  readBearerToken,
  Secret,
  serveHttp,
  type HttpEndpoint,
  type SecretSource,
} from '@undermoon/runtime/node';

import type { UpstreamRoutes } from './api-types.ts';
import { Document } from './document.ts';
import { createStaticRoutes, findWebDirectory } from './static-routes.ts';
import { RANGES } from './track.ts';
import type { ObservedProxy } from './upstream/proxy-link.ts';
import { UpstreamCollector } from './upstream/upstream-collector.ts';

/** Failed logins are not delayed, so only its length protects a token against guessing. */
const TOKEN_LENGTH_MIN = 16;
const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
};

/** Options of `createUpstreamConsole`. */
export interface UpstreamConsoleOptions {
  /** The `host:port` for HTTP. Port 0 selects a free port. */
  readonly address: string;
  /** The token for the login, of at least 16 characters. Required beyond loopback. Default: every local user sees key names, unless the proxy's clients must log in. */
  readonly token?: SecretSource | undefined;
  readonly logger?: Logger | undefined;
}

/** The console of a proxy in upstream mode. */
export interface UpstreamConsole {
  /** Opens the port for a proxy that is listening. Close the result before the proxy. Rejects with LISTEN_FAILED. */
  listen(proxy: ObservedProxy): Promise<HttpEndpoint>;
}

/**
 * Creates a read-only console with the traffic, hot keys and slow commands of a proxy in upstream mode.
 * @throws Error with the code INVALID_OPTION
 */
export function createUpstreamConsole(options: UpstreamConsoleOptions): UpstreamConsole {
  const unknown = findUnknownOption(options, ['address', 'token', 'logger']);
  if (unknown !== null) throw createOptionError(unknown);
  const { address, logger = silentLogger } = options;
  const token = loadToken(options);
  return {
    listen: async (proxy) => {
      const collector = new UpstreamCollector(proxy, token === null);
      const respond = createResponder(collector, token);
      try {
        const endpoint = await serveHttp(
          { address, setting: 'console_address', logger },
          (request, response) => {
            void respond(request)
              .catch((error: unknown) => fail(503, 'UNAVAILABLE', getErrorMessage(error)))
              .then(({ status, headers, body }) => response.writeHead(status, headers).end(body));
          },
        );
        return {
          address: endpoint.address,
          close: () => endpoint.close().finally(() => collector.stop()),
        };
      } catch (error) {
        collector.stop();
        throw error;
      }
    },
  };
}

function loadToken({ address, token, logger }: UpstreamConsoleOptions): Secret | null {
  if (token === undefined) {
    if (isLoopbackHost(address.replace(/:\d+$/, ''))) return null;
    throw createOptionError(
      `refusing to serve the console on ${address} without a token, because it shows key names. Set UNDERMOON_CONSOLE_TOKEN (for example to the output of "openssl rand -hex 24"), or listen on 127.0.0.1`,
    );
  }
  return new Secret(token, logger, ({ length }) => {
    if (length >= TOKEN_LENGTH_MIN) return;
    throw createOptionError(
      `console_token must have at least ${TOKEN_LENGTH_MIN} characters; generate one with "openssl rand -hex 24"`,
    );
  });
}

function createResponder(collector: UpstreamCollector, token: Secret | null) {
  const files = createStaticRoutes('', findWebDirectory('undermoon-upstream'));
  const routes: {
    [R in keyof UpstreamRoutes]: (query: URLSearchParams) => Promise<UpstreamRoutes[R]['response']>;
  } = {
    'GET api/upstream': async () => ({
      ...(await collector.getView()),
      isAuthenticated: token !== null,
    }),
    'GET api/upstream/history': async (query) =>
      collector.getHistory(RANGES.find((range) => range === query.get('range')) ?? '5m'),
    'GET api/upstream/keys': collector.getKeys,
    'GET api/upstream/slowlog': collector.getSlowLog,
  };
  const views = new Map(Object.entries(routes));
  return async ({ method, url = '', headers }: IncomingMessage): Promise<ConsoleResponse> => {
    const [path = '', query] = url.split('?');
    const file = files.find((each) => each.path === path && each.method === method);
    if (file !== undefined) return file.handle({ originalUrl: url, headers });
    const denial = findDenial(headers, token);
    if (denial !== null) return denial;
    const view = await views.get(`${method} ${path.slice(1)}`)?.(new URLSearchParams(query));
    if (view === undefined) return fail(404, 'NOT_FOUND', 'Not found. The console is at /.');
    return Document.fromJson(view).respond(
      { headers },
      { ...HEADERS, 'x-undermoon-time': `${Date.now()}` },
    );
  };
}

function findDenial(headers: IncomingHttpHeaders, token: Secret | null): ConsoleResponse | null {
  if (token !== null)
    return token.matches(readBearerToken(headers))
      ? null
      : fail(401, 'UNAUTHORIZED', 'The console token is missing or wrong.');
  return hasLocalHostHeader(headers)
    ? null
    : fail(
        403,
        'FORBIDDEN',
        'Without a token, the console accepts only localhost or an IP address as Host.',
      );
}

function fail(status: number, error: string, message: string): ConsoleResponse {
  const body = Buffer.from(JSON.stringify({ error, message }));
  return { status, headers: { ...HEADERS, 'content-type': 'application/json' }, body };
}

function createOptionError(message: string): Error {
  return Object.assign(new Error(message), { code: 'INVALID_OPTION' });
}
