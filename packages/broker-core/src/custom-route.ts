import type { IncomingHttpHeaders } from 'node:http';
import {
  BROKER_ROUTES,
  type BrokerMethod,
  type BrokerRoute,
  type MetaSnapshot,
  type RouteAccess,
} from '@undermoon/broker-api';
import { API_PREFIX } from '@undermoon/broker-api/internal';
import type { StoreCommand, StoreOutcome } from './core/state/command.ts';
import { BrokerError, checkOptionNames } from './errors.ts';

/** A request to a custom route. */
export interface CustomRequest {
  readonly params: Readonly<Record<string, string>>;
  /** The parsed query string. Repeated parameters become arrays. */
  readonly query: unknown;
  readonly headers: IncomingHttpHeaders;
  /** The parsed JSON body, if the route sets `hasBody`. */
  readonly body: unknown;
  /** The ID that also appears in the log and in the response. */
  readonly requestId: string;
}

/** The response of a custom route, with a JSON, text or empty body. `status` defaults to 200. */
export interface CustomResponse {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly json?: unknown;
  readonly text?: string;
}

/** The broker operations available to a custom route. */
export interface CustomRouteBroker {
  /** Returns an immutable snapshot of the current state. */
  readonly state: () => MetaSnapshot;
  /**
   * Applies a mutation, which is persisted, audited and published to watchers like any other. Fails with the error
   * codes of the HTTP API, including RETRY if the storage is shared and another broker is the leader.
   * @experimental
   */
  readonly run: (command: StoreCommand) => Promise<StoreOutcome>;
}

/** An additional HTTP route supplied by the application that embeds the broker. */
export interface CustomRoute {
  readonly method: BrokerMethod;
  /** A path outside `/api/v3`. Parameters are written as in `/hooks/:name`. */
  readonly path: string;
  /** The least role that a token needs, or `public`. Defaults to `admin`. Tokens limited to clusters are rejected. */
  readonly role?: RouteAccess['role'];
  /** Accepts a JSON body of up to `bodyBytesMax` bytes. Defaults to `false`. */
  readonly hasBody?: boolean;
  /** A thrown `BrokerError` is sent with its code. Any other error is logged and sent as INTERNAL. */
  handle(
    request: CustomRequest,
    broker: CustomRouteBroker,
  ): CustomResponse | Promise<CustomResponse>;
}

/** Validates the route paths. Throws INVALID_OPTION naming the invalid route. */
export function checkCustomRoutes(
  routes: readonly CustomRoute[],
  consoleRoutes: readonly BrokerRoute[],
): readonly CustomRoute[] {
  const taken = new Set(
    [...Object.values(BROKER_ROUTES), ...consoleRoutes].map(({ method, path }) =>
      key(method, path),
    ),
  );
  for (const [index, route] of routes.entries()) {
    checkOptionNames(
      route,
      { method: 0, path: 0, role: 0, hasBody: 0, handle: 0 },
      `routes[${index}]`,
    );
    const { method, path } = route;
    if (
      typeof method !== 'string' ||
      typeof path !== 'string' ||
      typeof route.handle !== 'function'
    ) {
      throw new BrokerError(
        'INVALID_OPTION',
        `routes[${index}]: expected a method, a path and a handle function`,
      );
    }
    const problem = validatePath(path) ?? (taken.has(key(method, path)) ? 'is taken' : null);
    if (problem !== null) {
      throw new BrokerError('INVALID_OPTION', `routes[${index}]: ${method} ${path} ${problem}`);
    }
    taken.add(key(method, path));
  }
  return [...routes];
}

function validatePath(path: string): string | null {
  if (!/^(\/(:[A-Za-z]+|[A-Za-z0-9._~-]+))+$/.test(path)) return 'is not a path like /hooks/:name';
  return `${path}/`.startsWith(`${API_PREFIX}/`) ? `is under ${API_PREFIX}` : null;
}

// Paths that differ only in parameter names match the same requests.
function key(method: string, path: string): string {
  return `${method} ${path.replace(/:[A-Za-z]+/g, ':')}`;
}
