import type { IncomingHttpHeaders } from 'node:http';

/** Values of `Host` that no DNS server controls. */
const LOCAL_HOST_HEADER =
  /^(?:(?:[\w-]+\.)*localhost\.?|\d+(?:\.\d+){3}|\[[\da-f:.]+\])(?::\d+)?$/i;

/** Checks that `Host` is `localhost` or an IP address, which rules out DNS rebinding. */
export function hasLocalHostHeader({ host = 'localhost' }: IncomingHttpHeaders): boolean {
  return LOCAL_HOST_HEADER.test(host);
}

/** Returns the token of `Authorization: Bearer`, or an empty string. */
export function readBearerToken({ authorization = '' }: IncomingHttpHeaders): string {
  return /^Bearer /i.test(authorization) ? authorization.slice('Bearer '.length) : '';
}
