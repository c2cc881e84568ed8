// A token travels with the operator. The cluster stores only what was sealed with it, as in `kubeadm --upload-certs`.
import { Buffer } from 'node:buffer';
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Derives 32 bytes with HKDF (RFC 5869). The input is the whole token, so that any change to it is noticed. */
export function derive(
  token: string,
  purpose: 'bearer' | 'encryption' | `progress ${string}`,
): Buffer {
  return Buffer.from(hkdfSync('sha256', token, '', `undermoon machine ${purpose}`, 32));
}

/** Encrypts a value as JSON with AES-256-GCM. */
export function seal(token: string, value: unknown): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', derive(token, 'encryption'), nonce);
  const parts = [nonce, cipher.update(JSON.stringify(value)), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat(parts).toString('base64');
}

/** Returns `null` if the text was altered or sealed with another token. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the tag proves that `seal` wrote the value
export function unseal<T>(token: string, sealed: string): T | null {
  const bytes = Buffer.from(sealed, 'base64');
  try {
    const nonce = bytes.subarray(0, NONCE_BYTES);
    const cipher = createDecipheriv('aes-256-gcm', derive(token, 'encryption'), nonce);
    cipher.setAuthTag(bytes.subarray(-TAG_BYTES));
    const parts = [cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()];
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion
    return JSON.parse(Buffer.concat(parts).toString()) as T;
  } catch {
    return null;
  }
}
