import { randomBytes, X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import { createAuthority, issueCertificate } from '@undermoon/machine/certificates';
import type { ProgramSettings } from './local-process.ts';
import type { ClusterSettings } from './options.ts';

/** Relative to a server's data directory, because the path of a socket is limited to about 100 bytes. */
const SOCKET_FILE = 'redis.sock';
const RENEWAL_MS = 30 * 86_400_000;

/** Absolute paths of a cluster's generated credentials. Only the current user can read the files. */
export interface CredentialFiles {
  /** The client password, without a trailing newline. */
  readonly password: string;
  readonly controlPassword: string;
  /** The password of the Redis servers. */
  readonly redisPassword: string;
  /** The broker's `admin` token. */
  readonly brokerToken: string;
  /** A Redis configuration file that sets `requirepass` and `masterauth`. */
  readonly redisConfig: string;
  /** The CA and the certificate of all processes, in PEM format, or `null` without TLS. */
  readonly tls: {
    readonly caFile: string;
    readonly certFile: string;
    readonly keyFile: string;
  } | null;
}

interface CredentialOptions {
  readonly host: string;
  readonly hasTls: boolean;
  readonly onWarning: (text: string) => void;
}

/**
 * Generates credentials and, with `hasTls`, a CA and a certificate for `host`. Existing files are kept, except for a
 * certificate that is about to expire. Its CA is replaced too, because the CA's key is never stored.
 */
export async function generateCredentials(
  directory: string,
  { host, hasTls, onWarning }: CredentialOptions,
): Promise<CredentialFiles> {
  mkdirSync(directory, { mode: 0o700, recursive: true });
  const write = (name: string, text: string): string => {
    const file = path.join(directory, name);
    if (!existsSync(file)) writeFileSync(file, text, { mode: 0o600 });
    return file;
  };
  const writeCertificates = async (): Promise<CredentialFiles['tls']> => {
    const files = {
      caFile: path.join(directory, 'ca.crt'),
      keyFile: path.join(directory, 'tls.key'),
      certFile: path.join(directory, 'tls.crt'),
    };
    if (Object.values(files).every((file) => existsSync(file))) {
      const { validTo } = new X509Certificate(readFileSync(files.certFile));
      if (Date.parse(validTo) - Date.now() > RENEWAL_MS) return files;
      onWarning(
        `renewing the certificate, which ends on ${validTo}; clients need the new ${files.caFile}`,
      );
    }
    // The certificate is removed first and written last, so that an interrupted renewal is repeated.
    for (const file of Object.values(files).toReversed()) rmSync(file, { force: true });
    const authority = await createAuthority('undermoon local CA');
    const hosts = [host, 'localhost'];
    const { cert, key } = await issueCertificate(authority, { commonName: 'undermoon', hosts });
    write('ca.crt', authority.cert);
    write('tls.key', key);
    write('tls.crt', cert);
    return files;
  };
  const redisPassword = generateSecret();
  return {
    password: write('password', generateSecret()),
    controlPassword: write('control-password', generateSecret()),
    redisPassword: write('redis-password', redisPassword),
    brokerToken: write('broker-token', generateSecret()),
    redisConfig: write('redis.conf', `requirepass ${redisPassword}\nmasterauth ${redisPassword}\n`),
    tls: hasTls ? await writeCertificates() : null,
  };
}

const generateSecret = (): string => randomBytes(24).toString('hex');

/** Returns the settings that make each undermoon program use the files. None of them is secret. */
export function toSecuritySettings(files: CredentialFiles): Omit<ClusterSettings, 'redis'> {
  const { tls } = files;
  const common: ProgramSettings = {
    control_password_file: files.controlPassword,
    ...(tls && {
      tls_mode: 'require',
      tls_ca_file: tls.caFile,
      tls_cert_file: tls.certFile,
      tls_key_file: tls.keyFile,
    }),
  };
  return {
    broker: { ...common, token_file: files.brokerToken },
    coordinator: { ...common, broker_token_file: files.brokerToken },
    proxy: {
      ...common,
      password_file: files.password,
      backend_password_file: files.redisPassword,
      backend_tls: tls !== null,
      // Proxies run in the parent of the data directories.
      ...(tls && { backend_socket_path: `redis-{port}/${SOCKET_FILE}` }),
    },
  };
}

/** Returns the settings that make a Redis server listen on `port`, with TLS and a Unix socket if there are certificates. */
export function toRedisPortSettings(port: number, files: CredentialFiles | null): ProgramSettings {
  if (!files?.tls) return { port };
  return {
    port: 0,
    unixsocket: SOCKET_FILE,
    unixsocketperm: 600,
    'tls-port': port,
    'tls-replication': true,
    'tls-auth-clients': false,
    'tls-ca-cert-file': files.tls.caFile,
    'tls-cert-file': files.tls.certFile,
    'tls-key-file': files.tls.keyFile,
  };
}
