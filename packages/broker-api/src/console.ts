// The interface between a broker and its web console, so that neither package depends on the other.
import type { Clock, Logger, TlsOptions } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import type { BrokerClient } from './client/broker-calls.ts';
import type { MetaSnapshot } from './contract/meta-store.ts';
import type { BrokerRoute } from './contract/route.ts';
import type { ReportedProblem, TimelineEvent } from './contract/timeline.ts';
import type { TokenGrant } from './contract/tokens.ts';
import type { BrokerRouteName } from './routes.ts';

/** Header with the broker's clock, in Unix milliseconds, on the responses of a console's API. */
export const CONSOLE_TIME_HEADER = 'x-undermoon-time';

/** A web console that a broker serves, as returned by `createConsole` of `@undermoon/console`. */
export interface BrokerConsole {
  /** The broker authorizes them like its own. With etcd storage, the leader handles all but the `public` ones. */
  readonly routes: readonly ConsoleRoute[];
  /** Returns the current problems for a caller who is limited to `clusters`, or `null` if there is no data yet. */
  listProblems(clusters: readonly string[] | null): Promise<readonly ReportedProblem[] | null>;
  /** Called when the broker starts serving. */
  start(host: ConsoleHost): void;
  /** Called before the broker stops serving. It must end all requests of the console to the broker. */
  stop(): void;
  /** Returns, for the broker's metrics, which components would survive the failure of any one host. Empty if unknown. */
  getRedundancy?(): readonly { readonly kind: string; readonly isRedundant: boolean }[];
}

/** What a broker provides to its console. */
export interface ConsoleHost {
  /** An in-process client with the role `admin`. */
  readonly client: BrokerClient;
  /** `false` if the broker has neither `token` nor `authorize`. */
  readonly isAuthenticating: boolean;
  /** The password for the proxies. */
  readonly controlPassword: Secret | null;
  /** The certificates for connections to the proxies. */
  readonly tls: TlsOptions | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Returns the current state, which is immutable. */
  state(): MetaSnapshot;
  /** A `follower` shares its storage with a leader. A `standby` mirrors a primary and has not taken over. */
  getRole(): 'active' | 'follower' | 'standby';
  /** Adds those events to the timeline that it does not have yet. Resolves to `false` if they cannot be saved now. */
  recordProblems(events: readonly ProblemEvent[]): Promise<boolean>;
}

/** The start or the end of a problem, or a past outage. */
export interface ProblemEvent extends Pick<TimelineEvent, 'severity' | 'message' | 'cluster'> {
  readonly kind: 'problem-started' | 'problem-ended' | 'outage';
  readonly problem: NonNullable<TimelineEvent['problem']>;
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
