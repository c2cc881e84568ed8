import type { BrokerErrorCode } from '../codes.ts';

/**
 * An error code from the broker, or one of these client-side codes:
 * - `BROKER_UNREACHABLE`: no broker accepted a connection, or the connection broke.
 * - `BROKER_TIMEOUT`: no complete response arrived in time.
 * - `BROKER_TLS_FAILED`: the TLS handshake failed. `explanation` has the cause and the fix.
 * - `BROKER_UNSUPPORTED`: the server lacks the route, because it runs undermoon 0.6 or is not a broker.
 * - `BAD_RESPONSE`: the response does not match the API contract.
 * - `RESPONSE_TOO_NEW`: the response has a value that only a newer release knows. Upgrade this package.
 * - `DRAIN_TIMEOUT`: the host of a proxy must still keep running. `reason` and the message say why.
 * - `INVALID_OPTION`: an option is unknown or invalid. The message names it.
 */
export type BrokerClientErrorCode =
  | BrokerErrorCode
  | 'BROKER_UNREACHABLE'
  | 'BROKER_TIMEOUT'
  | 'BROKER_TLS_FAILED'
  | 'BROKER_UNSUPPORTED'
  | 'BAD_RESPONSE'
  | 'RESPONSE_TOO_NEW'
  | 'DRAIN_TIMEOUT'
  | 'INVALID_OPTION';

/** Optional details of a `BrokerClientError`. */
export interface BrokerClientErrorDetail {
  readonly broker?: string;
  readonly status?: number;
  readonly field?: string | undefined;
  readonly reason?: string | undefined;
  readonly command?: string | undefined;
  readonly explanation?: string | undefined;
  readonly differences?: readonly string[] | undefined;
  readonly cause?: unknown;
}

/** A failed broker request, or an invalid option of the client. */
export class BrokerClientError extends Error {
  readonly code: BrokerClientErrorCode;
  /** The HTTP status, or `null` if there was no response. */
  readonly status: number | null;
  /** The request field that the broker rejected, or `null` if it named none. */
  readonly field: string | null;
  /** For FAILOVER_BLOCKED, the reason code (see `BlockedReasonCode`). For DRAIN_TIMEOUT, that of the `StopBlocker`. */
  readonly reason: string | null;
  /** For FAILOVER_BLOCKED, the CLI command that forces the failover. */
  readonly command: string | null;
  /** The broker's human-readable message, without the request context that `message` adds. */
  readonly explanation: string | null;
  /** For ROLES_DIFFER, one sentence per conflict. */
  readonly differences: readonly string[];
  /** The address of the last broker tried. */
  readonly broker: string | null;

  constructor(code: BrokerClientErrorCode, message: string, detail: BrokerClientErrorDetail = {}) {
    super(message, detail.cause === undefined ? {} : { cause: detail.cause });
    this.name = 'BrokerClientError';
    this.code = code;
    this.status = detail.status ?? null;
    this.field = detail.field ?? null;
    this.reason = detail.reason ?? null;
    this.command = detail.command ?? null;
    this.differences = detail.differences ?? [];
    this.explanation = detail.explanation ?? null;
    this.broker = detail.broker ?? null;
  }
}
