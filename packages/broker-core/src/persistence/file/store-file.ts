import { createHash } from 'node:crypto';
import { isInstance } from '@undermoon/runtime';
import { BrokerError, createTooNewError } from '../../errors.ts';

/** A decoded metadata file. */
export interface StoreFile {
  readonly dump: unknown;
  /** True for a JSON dump without the header line. */
  readonly isBare: boolean;
}

// The first line of the file. A newer release may append fields. The rest is the JSON dump.
const HEADER = /^undermoon-store 1 sha256=([0-9a-f]{64}) bytes=(\d{1,15})(?: \w+=\S+)*$/;
const MAGIC = 'undermoon-store ';
const FORMAT = 1;
const HEADER_BYTES_MAX = 256;

/**
 * Encodes a metadata file: a header line with the length and checksum, followed by the JSON dump.
 * @param bytesMin The dump is padded with spaces to at least this size.
 */
export function encodeStoreFile(dump: unknown, bytesMin = 0): Buffer {
  const body = Buffer.from(JSON.stringify(dump).padEnd(bytesMin));
  const header = `${MAGIC}${FORMAT} sha256=${computeChecksum(body)} bytes=${body.length}\n`;
  return Buffer.concat([Buffer.from(header), body]);
}

/**
 * Decodes a metadata file. Also accepts a bare JSON dump from undermoon 0.6.2.
 * Throws STORE_DAMAGED with a message that continues the phrase "the file …", or STORE_TOO_NEW.
 */
export function decodeStoreFile(bytes: Buffer): StoreFile {
  if (bytes.length === 0) throw damaged('is empty');
  if (bytes.subarray(0, MAGIC.length).toString('latin1') === MAGIC) {
    return { dump: parseJson(verify(bytes)), isBare: false };
  }
  if (!/^\s*\{/.test(bytes.subarray(0, HEADER_BYTES_MAX).toString('latin1'))) {
    throw damaged('is not a metadata file');
  }
  return { dump: parseJson(bytes), isBare: true };
}

function verify(bytes: Buffer): Buffer {
  const headerEnd = bytes.subarray(0, HEADER_BYTES_MAX).indexOf('\n');
  if (headerEnd === -1) throw damaged('is truncated in its first line');
  const header = bytes.subarray(0, headerEnd).toString('latin1');
  const format = Number(header.split(' ')[1]);
  if (format > FORMAT) throw createTooNewError('the metadata file', `format ${format}`);
  const match = HEADER.exec(header);
  if (match === null) throw damaged('has a damaged first line');
  const [, checksum, length] = match;
  const body = bytes.subarray(headerEnd + 1);
  if (body.length !== Number(length)) {
    throw damaged(`has ${body.length} bytes of data instead of ${length}`);
  }
  if (computeChecksum(body) !== checksum) throw damaged('does not match its checksum');
  return body;
}

function parseJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString()) as unknown;
  } catch (cause) {
    if (!isInstance(cause, SyntaxError)) throw cause;
    throw damaged('is not valid JSON', cause);
  }
}

function damaged(reason: string, cause?: unknown): BrokerError {
  return new BrokerError('STORE_DAMAGED', reason, { cause });
}

function computeChecksum(body: Buffer): string {
  return createHash('sha256').update(body).digest('hex');
}
