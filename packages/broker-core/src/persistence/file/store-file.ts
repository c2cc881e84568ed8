import { createHash } from 'node:crypto';
import { BrokerError } from '../../errors.ts';

/** The header of a metadata file. */
export interface StoreFileHead {
  /** Unique ID of the store, or `null` in files from earlier versions, which have no log. */
  readonly storeId: string | null;
  /** Sequence number of the last log record included in the snapshot, or 0 without a log. */
  readonly sequence: number;
}

/** A decoded metadata file. */
export interface StoreFile extends StoreFileHead {
  readonly dump: unknown;
}

// The first line of the file. The rest is the JSON dump.
const HEADER =
  /^undermoon-store (\d{1,9}) sha256=([0-9a-f]{64}) bytes=(\d{1,15})( store=([0-9a-f-]{36}) seq=(\d{1,15}))?$/;
const MAGIC = 'undermoon-store ';
const FORMAT_WITHOUT_LOG = 1;
const FORMAT = 2;
const HEADER_BYTES_MAX = 256;

/** Encodes a metadata file: a header line with the length, checksum and log position, followed by the JSON dump. */
export function encodeStoreFile(dump: unknown, storeId: string, sequence: number): Buffer {
  const body = Buffer.from(JSON.stringify(dump));
  const position = ` store=${storeId} seq=${sequence}`;
  const header = `${MAGIC}${FORMAT} sha256=${computeChecksum(position, body)} bytes=${body.length}${position}\n`;
  return Buffer.concat([Buffer.from(header), body]);
}

/**
 * Decodes a metadata file. Also accepts a bare JSON dump from undermoon 0.6.2 and the earlier format without a log.
 * Throws STORE_DAMAGED with a message that continues the phrase "the file …".
 */
export function decodeStoreFile(bytes: Buffer): StoreFile {
  if (bytes.length === 0) throw damaged('is empty');
  if (bytes.subarray(0, MAGIC.length).toString('latin1') === MAGIC) {
    const { head, body } = verify(bytes);
    return { ...head, dump: parseJson(body) };
  }
  if (!/^\s*\{/.test(bytes.subarray(0, HEADER_BYTES_MAX).toString('latin1'))) {
    throw damaged('is not a metadata file');
  }
  return { storeId: null, sequence: 0, dump: parseJson(bytes) };
}

function verify(bytes: Buffer): { readonly head: StoreFileHead; readonly body: Buffer } {
  const headerEnd = bytes.subarray(0, HEADER_BYTES_MAX).indexOf('\n');
  if (headerEnd === -1) throw damaged('is truncated in its first line');
  const match = HEADER.exec(bytes.subarray(0, headerEnd).toString('latin1'));
  if (match === null) throw damaged('has a damaged first line');
  const [, format, checksum, length, position = '', storeId = null, sequence = '0'] = match;
  const expected = position === '' ? FORMAT_WITHOUT_LOG : FORMAT;
  if (Number(format) !== expected) {
    const isKnown = Number(format) === FORMAT || Number(format) === FORMAT_WITHOUT_LOG;
    throw damaged(isKnown ? 'has a damaged first line' : `has the unknown format ${format}`);
  }
  const body = bytes.subarray(headerEnd + 1);
  if (body.length !== Number(length)) {
    throw damaged(`has ${body.length} bytes of data instead of ${length}`);
  }
  if (computeChecksum(position, body) !== checksum) throw damaged('does not match its checksum');
  return { head: { storeId, sequence: Number(sequence) }, body };
}

function parseJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString()) as unknown;
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    throw damaged('is not valid JSON', cause);
  }
}

function damaged(reason: string, cause?: unknown): BrokerError {
  return new BrokerError('STORE_DAMAGED', reason, { cause });
}

function computeChecksum(position: string, body: Buffer): string {
  return createHash('sha256').update(position).update(body).digest('hex');
}
