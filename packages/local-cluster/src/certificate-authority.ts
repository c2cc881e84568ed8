import { KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const DAY_MS = 86_400_000;

/** The subject and validity of a certificate to issue. */
export interface CertificateRequest {
  readonly commonName: string;
  /** The DNS names and IP addresses for which the certificate is valid. */
  readonly hosts: readonly string[];
  /** Default: 365. */
  readonly days?: number;
}

/** A certificate authority whose private key exists only in memory. */
export interface CertificateAuthority {
  /** Its certificate in PEM format. */
  readonly ca: string;
  /** Issues a server and client certificate. Both values are in PEM format. */
  issue(request: CertificateRequest): Promise<{ readonly cert: string; readonly key: string }>;
}

/** Creates a certificate authority that is valid for ten years. */
export async function createCertificateAuthority(): Promise<CertificateAuthority> {
  // Loaded on demand, because the library needs a global polyfill.
  await import('reflect-metadata');
  const x509 = await import('@peculiar/x509');
  const { KeyUsageFlags, ExtendedKeyUsage } = x509;
  const createKeys = (): Promise<webcrypto.CryptoKeyPair> =>
    webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const keys = await createKeys();
  const authority = await x509.X509CertificateGenerator.createSelfSigned({
    ...getValidity(3650),
    name: [{ CN: [`undermoon local CA ${webcrypto.randomUUID().slice(0, 8)}`] }],
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  const issue: CertificateAuthority['issue'] = async ({ commonName, hosts, days = 365 }) => {
    const { publicKey, privateKey } = await createKeys();
    const certificate = await x509.X509CertificateGenerator.create({
      ...getValidity(days),
      subject: [{ CN: [commonName] }],
      issuer: authority.subjectName,
      publicKey,
      signingKey: keys.privateKey,
      signingAlgorithm: ALGORITHM,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension([
          ExtendedKeyUsage.serverAuth,
          ExtendedKeyUsage.clientAuth,
        ]),
        new x509.SubjectAlternativeNameExtension(
          hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
        ),
        // Python 3.13 rejects certificates without it.
        await x509.AuthorityKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' }).toString();
    return { cert: `${certificate.toString('pem')}\n`, key };
  };
  return { ca: `${authority.toString('pem')}\n`, issue };
}

/** Starts an hour ago, to tolerate clock skew. */
function getValidity(days: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - DAY_MS / 24), notAfter: new Date(now + days * DAY_MS) };
}
