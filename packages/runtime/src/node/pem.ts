import { X509Certificate } from 'node:crypto';
import { getErrorCode, getErrorMessage } from '../error-details.ts';
import { invalidLine, invalidOption } from '../invalid-option.ts';
import { readTextFile } from './text-file.ts';

const BOUNDARY = /-----(BEGIN|END) ([A-Z\d ]{1,40})-----/g;

/** A certificate or a key. */
export interface PemBlock {
  /** In the strict form of RFC 7468. */
  readonly text: string;
  /** `null` for a key or parameters. */
  readonly certificate: X509Certificate | null;
}

/**
 * Parses the lax form of RFC 7468, in which blocks may be indented, joined or wrapped in any way. OpenSSL would skip
 * such a block, and every certificate after a damaged one, without an error.
 * @param name The file, for errors.
 * @throws Error INVALID_OPTION if a block is incomplete, damaged or encrypted
 */
export function parsePem(text: string, name: string): PemBlock[] {
  const boundaries = [...text.matchAll(BOUNDARY)];
  const blocks: PemBlock[] = [];
  for (let begin = boundaries.shift(); begin !== undefined; begin = boundaries.shift()) {
    const { 0: header, 1: kind, 2: label = '', index } = begin;
    const fail = (reason: string): Error =>
      invalidLine(name, text.slice(0, index).split('\n').length, `the ${label} ${reason}`);
    if (kind === 'END') throw fail('has no BEGIN line');
    const end = boundaries.shift();
    if (end?.[0] !== `-----END ${label}-----`) throw fail('has no END line');
    const body = text.slice(index + header.length, end.index).replaceAll(/\s/g, '');
    if (label.startsWith('ENCRYPTED') || body.startsWith('Proc-Type'))
      throw fail('needs a passphrase; remove it with "openssl pkey"');
    if (!/^[A-Za-z\d+/]+={0,2}$/.test(body)) throw fail('has characters that are not Base64');
    const strict = [header, ...(body.match(/.{1,64}/g) ?? []), end[0], ''].join('\n');
    try {
      const certificate = label.endsWith('CERTIFICATE') ? new X509Certificate(strict) : null;
      blocks.push({ text: strict, certificate });
    } catch (error) {
      throw fail(`is damaged (${getErrorMessage(error)})`);
    }
  }
  return blocks;
}

/** Calls `readTextFile`, whose advice alone would not help with a binary certificate or key. */
export function readPemFile(file: string): string {
  try {
    return readTextFile(file);
  } catch (error) {
    if (getErrorCode(error) !== 'INVALID_OPTION') throw error;
    throw invalidOption(`${getErrorMessage(error)}. A DER or PFX file must be converted to PEM`);
  }
}

/**
 * Reads the certificates of a PEM file, for the `ca` option of `tls.connect`.
 * @throws Error as `readTextFile` and `parsePem` do, or INVALID_OPTION if there is none
 */
export function readCertificates(file: string): string {
  const blocks = parsePem(readPemFile(file), file).filter((block) => block.certificate !== null);
  if (blocks.length === 0) throw invalidOption(`${file} contains no PEM certificate`);
  return blocks.map((block) => block.text).join('');
}
