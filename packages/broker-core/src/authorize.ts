import type { IncomingMessage } from 'node:http';
import type { TokenRole } from '@undermoon/broker-api';

/** The sender of a request, as identified by `authorize`. Other properties are an error, which denies the request. */
export interface BrokerCaller {
  /** 1 to 200 characters. The audit log and events show it as `user:<name>`. */
  readonly name: string;
  /** The same roles as for tokens. Coordinators need `admin`. */
  readonly role: Exclude<TokenRole, 'join'>;
  /** The clusters that the caller is limited to. By default there is no limit. */
  readonly clusters?: readonly string[] | null | undefined;
}

/** The second argument of `authorize`. */
export interface AuthorizeContext {
  /** Aborts after `authorizeTimeoutMs`, when the request has been denied. */
  readonly signal: AbortSignal;
}

/**
 * Identifies the sender of a request, or returns `null` to deny it. The broker then checks the role against the
 * route. A throw or a timeout also denies the request, and is logged. The callback must not read the request's body.
 */
export type Authorize = (
  request: IncomingMessage,
  context: AuthorizeContext,
) => BrokerCaller | null | Promise<BrokerCaller | null>;
