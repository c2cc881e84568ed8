// What a program presents and accepts, judging by the files that it has read.
import { X509Certificate } from 'node:crypto';
import { getOrCreate } from '@undermoon/runtime';

import { PATHS } from '../../src/layout.ts';

export type Files = ReadonlyMap<string, string>;

/** CAs are identified by their subjects, which have a random part. */
export interface Trust {
  readonly uses?: string | undefined;
  readonly accepts: readonly string[];
  /** The subject alternative names of the certificate that it uses. */
  readonly altNames?: string | undefined;
}

export type Kind = 'ca' | 'etcdCa' | 'controlPassword' | 'redisPassword' | 'brokerToken';
export type Trusts = Partial<Record<Kind, Trust>>;

const parsed = new Map<string, X509Certificate>();

export function listCertificates(pem = ''): X509Certificate[] {
  const texts = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return texts.map((text) => getOrCreate(parsed, text, () => new X509Certificate(text)));
}

export function readTrusts(files: Files): Record<Kind, Trust> {
  const readAuthorities = (caFile: string, certFile: string): Trust => ({
    uses: listCertificates(files.get(certFile))[0]?.issuer,
    altNames: listCertificates(files.get(certFile))[0]?.subjectAltName,
    accepts: listCertificates(files.get(caFile)).map(({ subject }) => subject),
  });
  const readSecrets = (file: string): Trust => {
    const accepts = files.get(file)?.trim().split('\n') ?? [];
    return { uses: accepts[0], accepts };
  };
  return {
    ca: readAuthorities(PATHS.ca, PATHS.certificate),
    etcdCa: readAuthorities(PATHS.etcdCa, PATHS.etcdCertificate),
    controlPassword: readSecrets(PATHS.controlPassword),
    redisPassword: readSecrets(PATHS.redisPassword),
    brokerToken: readSecrets(PATHS.brokerToken),
  };
}

/** Extracts the passwords from the rules of a Redis user. */
export function listPasswords(rules: readonly string[]): string[] {
  return rules.flatMap((rule) => (rule.startsWith('>') ? rule.slice(1) : []));
}
