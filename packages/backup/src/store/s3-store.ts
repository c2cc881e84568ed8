import { Buffer } from 'node:buffer';
import { findUnknownOption, getErrorCode } from '@undermoon/runtime';
import { BackupError } from '../errors.ts';
import { explainFailures } from './explain-failures.ts';
import type { ObjectStore } from './object-store.ts';
import { createDefaultProvider, type S3Credentials } from './s3-credentials.ts';
import { createTrustingFetch, type Fetch } from './s3-fetch.ts';
import { readElements, S3Error, sendRequest, type S3Connection } from './s3-request.ts';

/** Options of {@link createS3Store}. */
export interface S3StoreOptions {
  /** The name of an existing bucket. */
  readonly bucket: string;
  /** The archive's folder in the bucket. Default: the top level. */
  readonly prefix?: string;
  /**
   * The URL of an S3-compatible service, which receives path-style requests. Default: `AWS_ENDPOINT_URL_S3`,
   * `AWS_ENDPOINT_URL`, or Amazon S3.
   */
  readonly endpoint?: string;
  /** The bucket's region. Default: `AWS_REGION`, `AWS_DEFAULT_REGION`, or `us-east-1`. */
  readonly region?: string;
  /**
   * An access key, or a function that is called before each request. Default: `AWS_ACCESS_KEY_ID`,
   * `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`, or else `@aws-sdk/credential-provider-node` if it is installed.
   */
  readonly credentials?: S3Credentials | (() => Promise<S3Credentials>);
  /** A PEM file with the certificate authorities to trust instead of the usual ones. Default: `AWS_CA_BUNDLE`. */
  readonly caFile?: string;
  /** The time limit of a request. It doubles for each of the two retries. Default: 30,000. */
  readonly timeoutMs?: number;
}

const OPTION_NAMES = [
  'bucket',
  'prefix',
  'endpoint',
  'region',
  'credentials',
  'caFile',
  'timeoutMs',
];

/**
 * Creates a store in an S3 bucket. Pass it as `location` when the settings do not come from the environment.
 * @throws {BackupError} `INVALID_OPTION` or `INVALID_ARGUMENT`. The store's methods reject with `STORE` or
 * `INTERRUPTED`.
 */
export function createS3Store(options: S3StoreOptions): ObjectStore {
  const unknown = findUnknownOption(options, OPTION_NAMES);
  if (unknown !== null) throw new BackupError('INVALID_OPTION', unknown);
  // oxlint-disable-next-line node/no-process-env -- S3 clients are expected to read the standard AWS variables
  const env = process.env;
  const { credentials = createDefaultProvider(env), timeoutMs = 30_000 } = options;
  const endpoint = options.endpoint || env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'];
  const region = options.region || env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || 'us-east-1';
  const folders = (options.prefix ?? '').split('/').filter(Boolean);
  requireValid(timeoutMs > 0 && timeoutMs <= 86_400_000, 'timeoutMs', '1 ms to 24 hours');
  requireValid(!folders.includes('.') && !folders.includes('..'), 'prefix', 'no "." or ".."');
  const getCredentials = typeof credentials === 'function' ? credentials : async () => credentials;
  const caFile = options.caFile || env['AWS_CA_BUNDLE'];
  const send: Fetch =
    caFile && !endpoint?.startsWith('http:')
      ? createTrustingFetch(caFile, options.caFile ? 'caFile' : 'AWS_CA_BUNDLE', timeoutMs)
      : (url, request) => fetch(url, request);
  const connection = { region, timeoutMs, getCredentials, fetch: send };
  const bucketUrl = buildBucketUrl(options.bucket, region, endpoint);
  const prefix = [...folders, ''].join('/');
  const toUrl = (name: string): string =>
    `${bucketUrl}/${encodeURIComponent(prefix + name).replaceAll('%2F', '/')}`;
  const store: Required<ObjectStore> = {
    location: `s3://${[options.bucket, ...folders].join('/')}`,
    async put(name, body, signal) {
      await sendRequest(connection, { method: 'PUT', url: toUrl(name), body, signal });
    },
    get: (name, signal) =>
      sendRequest(connection, { method: 'GET', url: toUrl(name), signal }).catch(ignoreMissing),
    async list(folder, signal, after, limit = Infinity) {
      const range = { prefix: prefix + folder, after: after && prefix + after, limit };
      const keys = await listKeys(connection, bucketUrl, range, signal);
      return keys.map((key) => key.slice(prefix.length)).toSorted();
    },
    async delete(name, signal) {
      const url = toUrl(name);
      await sendRequest(connection, { method: 'DELETE', url, signal }).catch(ignoreMissing);
    },
    deleteMany(names, signal) {
      const keys = names.map((name) => prefix + name);
      return deleteKeys(connection, bucketUrl, keys, signal).catch(ignoreUnsupported);
    },
    async putIfAbsent(name, body, signal) {
      const headers = { 'if-none-match': '*' };
      try {
        // A store that ignores the header accepts the second request too.
        for (let i = 0; i < 2; i++)
          await sendRequest(connection, { method: 'PUT', url: toUrl(name), body, headers, signal });
        return false;
      } catch (error) {
        return (error instanceof S3Error && error.status === 412) || ignoreUnsupported(error);
      }
    },
  };
  return explainFailures(store, (error) =>
    error instanceof S3Error ? error.fix : 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
  );
}

function buildBucketUrl(bucket: string, region: string, endpoint?: string): string {
  requireValid(typeof bucket === 'string' && /^\w[\w.-]*$/.test(bucket), 'bucket', 'a bucket name');
  requireValid(/^[\w-]+$/.test(region), 'region', 'a name such as eu-west-1');
  if (endpoint) {
    const isValid = /^https?:\/\/[^@?#]+$/.test(endpoint) && URL.canParse(endpoint);
    requireValid(isValid, 'endpoint', 'an http:// or https:// URL without credentials');
    return `${endpoint.replace(/\/$/, '')}/${bucket}`;
  }
  const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  // Amazon's wildcard certificate does not cover bucket names with dots.
  return /^[a-z\d-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}

async function listKeys(
  connection: S3Connection,
  bucketUrl: string,
  {
    prefix,
    after,
    limit,
  }: { readonly prefix: string; readonly after: string | undefined; readonly limit: number },
  signal?: AbortSignal,
): Promise<string[]> {
  const start = after ? `&start-after=${encodeURIComponent(after)}` : '';
  const firstPage = `${bucketUrl}?list-type=2&prefix=${encodeURIComponent(prefix)}${start}`;
  const keys: string[] = [];
  for (let url = firstPage; ;) {
    const xml = String(await sendRequest(connection, { method: 'GET', url, signal }));
    const isLast = readElements(xml, 'IsTruncated')[0] === 'false';
    const [token = ''] = readElements(xml, 'NextContinuationToken');
    if (!xml.includes('</ListBucketResult>') || (!isLast && token === '')) {
      const error = new S3Error('the response is not a complete S3 listing');
      // An endpoint that is not S3 at all will never send one.
      error.isTransient = xml.includes('<ListBucketResult');
      throw error;
    }
    // Web consoles represent a folder as an empty object whose key ends with a slash.
    keys.push(...readElements(xml, 'Key').filter((key) => !key.endsWith('/')));
    // A service that ignores `start-after` has to be listed up to that name.
    const isEnough = (keys.at(-limit) ?? '') > (after ?? '');
    if (isLast || isEnough) return keys;
    url = `${firstPage}&continuation-token=${encodeURIComponent(token)}`;
  }
}

/** Returns false if the response is not that of S3. */
async function deleteKeys(
  connection: S3Connection,
  bucketUrl: string,
  keys: readonly string[],
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const objects = keys.map(
    (key) =>
      `<Object><Key>${key.replaceAll(/[&<>]/g, (char) => `&#${char.codePointAt(0)};`)}</Key></Object>`,
  );
  const body = Buffer.from(`<Delete><Quiet>true</Quiet>${objects.join('')}</Delete>`);
  const url = `${bucketUrl}?delete`;
  const xml = String(await sendRequest(connection, { method: 'POST', url, body, signal }));
  // The status is 200 even if an object stays. Deleting each by itself then shows why.
  return xml.includes('<DeleteResult') && !xml.includes('<Error>');
}

function ignoreUnsupported(error: unknown): false {
  const isUnsupported =
    error instanceof S3Error &&
    ([405, 501].includes(error.status) || error.code === 'NotImplemented');
  if (!isUnsupported) throw error;
  return false;
}

/** Status 404 alone proves nothing: a missing bucket and a wrong endpoint also return it. */
function ignoreMissing(error: unknown): null {
  if (getErrorCode(error) !== 'NoSuchKey') throw error;
  return null;
}

function requireValid(isValid: boolean, name: string, expected: string): void {
  if (isValid) return;
  throw new BackupError('INVALID_ARGUMENT', `Invalid S3 ${name}: expected ${expected}.`);
}
