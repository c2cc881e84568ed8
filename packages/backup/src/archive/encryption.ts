// An object is: a plain-text header, key ID (8 bytes), nonce (12), authentication tag (16), and its Brotli-compressed contents
// encrypted with AES-256-GCM. The header and the object's name are associated data, so objects cannot be swapped or renamed.
import { Buffer } from 'node:buffer';
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import zlib from 'node:zlib';

import { describeNewerData } from '@undermoon/cluster-meta';
import { getErrorMessage } from '@undermoon/runtime';
import { Secret, type SecretSource } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';

const NONCE_AT = 8;
const TAG_AT = 20;
const BODY_AT = 36;
/** This quality compresses as well as `gzip -1` in half the time or less, and passes over random data quickly. */
const BROTLI_PARAMS = { [zlib.constants.BROTLI_PARAM_QUALITY]: 1 };
const CHUNK_BYTES_MAX = 5 * 1024 * 1024;
const compress = promisify(zlib.brotliCompress);
const decompress = promisify(zlib.brotliDecompress);

/** @throws BackupError INVALID_ARGUMENT if the file is unreadable or a key is malformed */
export function loadKeys(source: SecretSource): Secret {
  try {
    return new Secret(source, undefined, (key) => {
      if (/^[\da-f]{64}\s*$/i.test(key)) return;
      // A bare key is format 1, and later formats start with their number.
      const format = /^v(\d+):/.exec(key)?.[1];
      if (format !== undefined)
        throw new Error(`${describeNewerData('this key', `format ${format}`)}. Use that release`);
      const where = typeof source === 'string' ? '' : ` on each line of ${source.file}`;
      throw new Error(`expected 64 hexadecimal digits${where}, as from "openssl rand -hex 32"`);
    });
  } catch (cause) {
    const reason = source ? getErrorMessage(cause) : 'the option "key" is required';
    throw new BackupError('INVALID_ARGUMENT', `cannot load the backup key: ${reason}`, { cause });
  }
}

/** Compresses and encrypts with the first key. */
export async function encrypt(
  keys: Pick<Secret, 'current'>,
  header: Buffer,
  name: string,
  bytes: Uint8Array,
): Promise<Buffer> {
  const compressed = await compress(bytes, {
    params: BROTLI_PARAMS,
    chunkSize: getChunkSize(bytes.length),
  });
  const key = Buffer.from(keys.current, 'hex');
  const nonce = randomBytes(TAG_AT - NONCE_AT);
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(header).setAAD(Buffer.from(name));
  const body = [cipher.update(compressed), cipher.final()];
  return Buffer.concat([header, getKeyId(key), nonce, cipher.getAuthTag(), ...body]);
}

/** Authenticates an object and returns its contents, or the reason why that failed. */
export async function decrypt(
  keys: Secret,
  header: Buffer,
  name: string,
  object: Buffer,
): Promise<Buffer | 'WRONG_KEY' | 'DAMAGED'> {
  const bytes = object.subarray(header.length);
  if (bytes.length <= BODY_AT || !header.equals(object.subarray(0, header.length)))
    return 'DAMAGED';
  const key = findKey(keys, header, object);
  if (key === undefined) return 'WRONG_KEY';
  const cipher = createDecipheriv(
    'aes-256-gcm',
    Buffer.from(key, 'hex'),
    bytes.subarray(NONCE_AT, TAG_AT),
  );
  cipher.setAAD(header).setAAD(Buffer.from(name)).setAuthTag(bytes.subarray(TAG_AT, BODY_AT));
  const compressed = cipher.update(bytes.subarray(BODY_AT));
  try {
    cipher.final();
  } catch {
    return 'DAMAGED';
  }
  return await decompress(compressed, { chunkSize: getChunkSize(8 * compressed.length) });
}

/** Returns the key that an object names. */
export function findKey(keys: Secret, header: Buffer, object: Buffer): string | undefined {
  const id = object.subarray(header.length, header.length + NONCE_AT);
  return keys.all.find((key) => getKeyId(Buffer.from(key, 'hex')).equals(id));
}

function getKeyId(key: Buffer): Buffer {
  return createHash('sha256').update(key).digest().subarray(0, NONCE_AT);
}

/** With room for the whole output, zlib needs one call to the thread pool and no copy. */
function getChunkSize(expectedBytes: number): number {
  return Math.min(expectedBytes + 4096, CHUNK_BYTES_MAX);
}
