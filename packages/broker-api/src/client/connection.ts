import { getErrorCode } from '@undermoon/runtime';
import type { TlsContext } from '@undermoon/runtime/node';

const CONNECT_FAILURES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
]);

/** Checks whether an error of undici means that no connection was established, so that the request was not sent. */
export function isConnectFailure(error: unknown): boolean {
  return CONNECT_FAILURES.has(getErrorCode(error));
}

/** Returns the base URL of a broker. An address without a scheme uses TLS in the modes `prefer` and `require`. */
export function toBrokerUrl(address: string, tls: TlsContext): string {
  if (address.includes('://')) return address;
  return `${tls.peerOptions === null ? 'http' : 'https'}://${address}`;
}
