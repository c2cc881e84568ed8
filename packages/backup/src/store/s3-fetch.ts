import { getErrorMessage } from '@undermoon/runtime';
import { TlsContext } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';

/** The part of a `Response` that the store reads. */
export interface HttpResponse extends Pick<
  Response,
  'ok' | 'status' | 'statusText' | 'arrayBuffer'
> {
  readonly headers: Pick<Headers, 'get'>;
}

interface HttpRequest {
  readonly method: string;
  readonly headers: [name: string, value: string][];
  readonly body: Uint8Array | null;
  readonly signal: AbortSignal;
  readonly redirect: 'manual';
}

export type Fetch = (url: string, request: HttpRequest) => Promise<HttpResponse>;

/**
 * Creates a `fetch` that trusts only the authorities in a PEM file, as the AWS CLI does. Changes to the file apply to
 * new connections.
 * @param name The option or variable that named the file.
 * @throws BackupError INVALID_ARGUMENT if the file is missing or has no certificate
 */
export function createTrustingFetch(caFile: string, name: string, timeoutMs: number): Fetch {
  let tls: TlsContext;
  try {
    tls = new TlsContext({ caFile });
  } catch (cause) {
    const reason = getErrorMessage(cause).replaceAll('tls_ca_file', 'the file');
    throw new BackupError('INVALID_ARGUMENT', `Cannot use ${name}=${caFile}: ${reason}`, { cause });
  }
  let loading: Promise<Fetch> | undefined;
  return async (url, request) => (await (loading ??= loadFetch(tls, timeoutMs)))(url, request);
}

/** The built-in `fetch` has no TLS options. undici takes a while to load, and most stores do not need it. */
async function loadFetch(tls: TlsContext, timeoutMs: number): Promise<Fetch> {
  const { Agent, fetch } = await import('undici');
  const { createConnector } = await import('@undermoon/broker-api/internal/http');
  const dispatcher = new Agent({ connect: createConnector(tls, timeoutMs) });
  return (url, request) => fetch(url, { ...request, dispatcher });
}
