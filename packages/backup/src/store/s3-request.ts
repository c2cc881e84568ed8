import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { explainTlsError, getErrorCode, getErrorMessage, isInstance } from '@undermoon/runtime';
import { AwsV4Signer } from 'aws4fetch';
import type { S3Credentials } from './s3-credentials.ts';
import type { Fetch, HttpResponse } from './s3-fetch.ts';

export interface S3Connection {
  readonly region: string;
  readonly timeoutMs: number;
  readonly getCredentials: () => Promise<S3Credentials>;
  readonly fetch: Fetch;
}

interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly url: string;
  readonly body?: Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal: AbortSignal | undefined;
}

const RETRY_DELAYS_MS = [200, 800];
/** Not implemented, an unsupported HTTP version, and a full disk. */
const PERMANENT_SERVER_STATUSES = [501, 505, 507];
/** The codes that the AWS SDKs retry whatever the status, and S3's own for a conflicting request in flight. */
const TRANSIENT_CODE =
  /^(?:RequestTimeout|SlowDown|Throttl|RequestLimitExceeded|OperationAborted|ConditionalRequestConflict)/;
const XML_ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

/** A failed request. `code` is S3's error code, if it sent one. */
export class S3Error extends Error {
  code = '';
  /** The HTTP status, or 0. */
  status = 0;
  isTransient = true;
  hasResponse = true;
  /** The delay that the store has requested. */
  retryAfterMs = 0;
  fix = 'Check AWS_ENDPOINT_URL, AWS_REGION and that the service is available.';
}

/** Signs and sends a request, retries transient failures, and returns the response body. */
export async function sendRequest(connection: S3Connection, request: S3Request): Promise<Buffer> {
  for (let attempt = 0; ; attempt++) {
    try {
      // The timeout grows, so that a large object also gets through a slow link.
      return await sendOnce(connection, request, connection.timeoutMs * 2 ** attempt);
    } catch (error) {
      const delayMs = RETRY_DELAYS_MS[attempt];
      if (!(error instanceof S3Error && error.isTransient) || delayMs === undefined) throw error;
      // A longer wait is the caller's decision.
      if (error.retryAfterMs > delayMs) throw error;
      await delay(delayMs, null, { signal: request.signal });
    }
  }
}

async function sendOnce(
  { region, getCredentials, fetch }: S3Connection,
  { method, url, body, signal, headers: own }: S3Request,
  timeoutMs: number,
): Promise<Buffer> {
  // With a checksum, S3 rejects an upload that was corrupted in transit. Object Lock requires one.
  const checksum = body && { 'content-md5': createHash('md5').update(body).digest('base64') };
  const headers = { ...own, ...checksum };
  const unsigned = { ...(await getCredentials()), service: 's3', region, method, url, headers };
  const signed = await new AwsV4Signer(unsigned).sign();
  signal?.throwIfAborted();
  // In Node.js 26.0, `AbortSignal.any` leaks memory for as long as the caller's signal lives.
  const stop = new AbortController();
  const abort = (): void => stop.abort(new Error(`timed out after ${timeoutMs} ms`));
  const timer = setTimeout(abort, timeoutMs);
  signal?.addEventListener('abort', abort);
  try {
    const init = { method, headers: [...signed.headers], body: body ?? null, signal: stop.signal };
    const response = await fetch(url, { ...init, redirect: 'manual' });
    const bytes = Buffer.from(await response.arrayBuffer());
    if (!response.ok) throw parseError(response, bytes.toString(), region);
    return bytes;
  } catch (error) {
    if (error instanceof S3Error) throw error;
    const cause = isInstance(error, Error) ? (error.cause ?? error) : error;
    const reason = getErrorMessage(cause) || getErrorCode(cause);
    throw createConnectionError(signed.url.origin, reason, cause);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
}

function createConnectionError(origin: string, reason: string, cause: unknown): S3Error {
  const error = new S3Error(`the request to ${origin} failed (${reason})`, { cause });
  error.hasResponse = false;
  error.isTransient = explainTlsError(reason) === null;
  if (!error.isTransient && reason.includes('certificate'))
    error.fix =
      "Check the service's certificate. If a private authority has signed it, set AWS_CA_BUNDLE to a PEM file with that authority.";
  return error;
}

function parseError(
  { status, statusText, headers }: HttpResponse,
  xml: string,
  region: string,
): S3Error {
  const [code = ''] = readElements(xml, 'Code');
  const summary = `HTTP ${status} ${code || statusText}`;
  const error = new S3Error([summary, ...readElements(xml, 'Message')].join(': '));
  error.code = code;
  error.status = status;
  error.isTransient =
    (status >= 500 && !PERMANENT_SERVER_STATUSES.includes(status)) ||
    [408, 429].includes(status) ||
    TRANSIENT_CODE.test(code);
  error.retryAfterMs = 1000 * Number(headers.get('retry-after')) || 0;
  const bucketRegion = headers.get('x-amz-bucket-region') ?? readElements(xml, 'Region')[0];
  if (bucketRegion && bucketRegion !== region) error.fix = `Set AWS_REGION=${bucketRegion}.`;
  else if (code === 'NoSuchBucket') error.fix = 'Create the bucket, or correct its name.';
  else if (code === 'RequestTimeTooSkewed') error.fix = "Synchronize this host's clock.";
  else if (status === 403 || code.endsWith('Token')) {
    error.fix =
      'Check that the credentials are valid and allow s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject.';
  }
  return error;
}

/** Returns the text of all XML elements with the given name. */
export function readElements(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g')), ([, text = '']) =>
    text.replaceAll(/&(#?)(\w+);/g, (entity, hash: string, id: string) =>
      hash ? String.fromCodePoint(Number(`0${id}`)) : (XML_ENTITIES[id] ?? entity),
    ),
  );
}
