/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import type * as X509 from '@peculiar/x509';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const DAY_MS = 86_400_000;

/** A certificate and its private key, in PEM format. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

/** The subject and validity of a certificate to issue. */
export interface CertificateRequest {
  readonly commonName: string;
  /** The DNS names and IP addresses for which the certificate is valid. */
  readonly hosts: readonly string[];
  /** Default: 365. */
  readonly days?: number;
}

/** Creates a certificate authority that is valid for ten years. Its common name is `name` with a random suffix. */
export async function createAuthority(name: string): Promise<Certificate> {
  const x509 = await loadLibrary();
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const { KeyUsageFlags } = x509;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...getValidity(3650),
    name: [{ CN: [`${name} ${webcrypto.randomUUID().slice(0, 8)}`] }],
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      // The path length is not limited, so that it can cross-sign its successor.
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: `${certificate.toString('pem')}\n`, key: exportKey(keys.privateKey) };
}

/** Issues a server and client certificate with a new key. */
export async function issueCertificate(
  authority: Certificate,
  { commonName, hosts, days = 365 }: CertificateRequest,
): Promise<Certificate> {
  const x509 = await loadLibrary();
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const cert = await sign(authority, {
    ...getValidity(days),
    subject: [{ CN: [commonName] }],
    publicKey: keys.publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
      new x509.SubjectAlternativeNameExtension(
        hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
      ),
    ],
  });
  return { cert, key: exportKey(keys.privateKey) };
}

/**
 * Certifies another authority (RFC 4210, section 4.4, "new with old"). A server that sends the result as an
 * intermediate certificate is trusted by clients that know either one.
 */
export async function crossSign(authority: Certificate, successor: Certificate): Promise<string> {
  const { X509Certificate } = await loadLibrary();
  const { subjectName, publicKey, extensions } = new X509Certificate(successor.cert);
  return sign(authority, { ...getValidity(3650), subject: subjectName, publicKey, extensions });
}

async function sign(
  authority: Certificate,
  fields: Omit<X509.X509CertificateCreateWithKeyParams, 'signingKey'>,
): Promise<string> {
  const x509 = await loadLibrary();
  const issuer = new x509.X509Certificate(authority.cert);
  const key = createPrivateKey(authority.key).export({ type: 'pkcs8', format: 'der' });
  // Python 3.13 rejects certificates without it.
  const keyId = await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey);
  const certificate = await x509.X509CertificateGenerator.create({
    ...fields,
    issuer: issuer.subjectName,
    signingKey: await webcrypto.subtle.importKey('pkcs8', key, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [...(fields.extensions ?? []), keyId],
  });
  return `${certificate.toString('pem')}\n`;
}

/** Loaded on demand, because the library needs a global polyfill. */
async function loadLibrary(): Promise<typeof X509> {
  await import('reflect-metadata');
  return import('@peculiar/x509');
}

function exportKey(key: webcrypto.CryptoKey): string {
  return KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' });
}

/** Starts an hour ago, to tolerate clock skew. */
function getValidity(days: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - DAY_MS / 24), notAfter: new Date(now + days * DAY_MS) };
}
