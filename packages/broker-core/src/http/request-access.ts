// Decides which requests the broker accepts.
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';

interface AccessOptions {
  /** The host that the broker listens on. */
  readonly host: string;
  readonly token: string | null;
}

interface AccessRequest {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
}

const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);
const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|::1)$/i;
/** Values of `Host` that no DNS server controls. */
const LOCAL_HOST_HEADER =
  /^(?:(?:[\w-]+\.)*localhost\.?|\d+(?:\.\d+){3}|\[[\da-f:.]+\])(?::\d+)?$/i;

/** Returns the reason for rejecting a request, or `null` if it is accepted. */
export function findAccessError(options: AccessOptions, request: AccessRequest): string | null {
  const { method, headers } = request;
  if (options.token !== null && isAuthenticated(options, headers)) return null;
  // DNS rebinding gives a web page a name of its own for a loopback address, and with it the same origin.
  if (LOOPBACK.test(options.host) && !LOCAL_HOST_HEADER.test(headers.host ?? 'localhost')) {
    return 'a broker on a loopback address accepts only localhost or an IP address as Host';
  }
  if (SAFE_METHODS.has(method)) return null;
  if (options.token !== null) return 'a valid bearer token is required for changes';
  return isCrossOrigin(headers) ? 'cross-origin requests cannot change anything' : null;
}

/** Checks whether a request has the broker's token. Without a token, every request counts as authenticated. */
export function isAuthenticated({ token }: AccessOptions, headers: IncomingHttpHeaders): boolean {
  if (token === null) return true;
  // Compare digests, so that timing reveals neither the length nor a prefix of the token.
  return timingSafeEqual(sha256(headers.authorization ?? ''), sha256(`Bearer ${token}`));
}

/** Detects cross-site request forgery as Go's `CrossOriginProtection` does. Only browsers send these headers. */
function isCrossOrigin({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host);
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
