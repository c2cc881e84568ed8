// The interface between a broker and its web console, so that neither package depends on the other.
import type { BrokerClient } from './client/broker-calls.ts';
import type { BrokerRoute } from './contract/route.ts';
import type { TokenGrant } from './contract/tokens.ts';
import type { BrokerMonitor } from './monitor.ts';
import type { BrokerRouteName } from './routes.ts';

/** Header with the broker's clock, in Unix milliseconds, on the responses of a console's API. */
export const CONSOLE_TIME_HEADER = 'x-undermoon-time';

/** A web console that a broker serves, as returned by `createConsole` of `@undermoon/console`. It is also the broker's monitor. */
export interface BrokerConsole extends BrokerMonitor {
  /** The broker authorizes them like its own. With etcd storage, the leader handles all but the `public` ones. */
  readonly routes: readonly ConsoleRoute[];
}

/** A route of a console. Its path is relative to the broker's `basePath`, and a `POST` has a JSON body. */
export interface ConsoleRoute extends BrokerRoute {
  /** The broker logs an unexpected error, and responds with INTERNAL. */
  handle(request: ConsoleRequest): Promise<ConsoleResponse>;
}

/** An authorized request to a console. */
export interface ConsoleRequest {
  /** The URL as the client sent it, including any base path. */
  readonly originalUrl: string;
  readonly params: Readonly<Record<string, string>>;
  readonly query: unknown;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: unknown;
  /** The sender. `actor` is its name in the audit log and the timeline. */
  readonly caller: TokenGrant & { readonly actor: string };
  /** Throws unless the sender may use a route of the broker. The broker responds to that error with 401 or 403. */
  checkAccess(route: BrokerRouteName, params: Readonly<Record<string, string>>): void;
  /**
   * Creates an in-process client whose requests are authorized and recorded as the sender's. It may outlive the
   * request, but not the sender's token. The console closes it.
   */
  createClient(): BrokerClient;
}

/** The response of a console route. */
export interface ConsoleResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}
