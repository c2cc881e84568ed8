import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { promisify } from 'node:util';
import { findProgram } from './find-program.ts';

const run = promisify(execFile);

/** Returns the path of `openssl`, or `null` if it is not in PATH. */
export function findOpenssl(): string | null {
  return findProgram('openssl');
}

/** A certificate and its private key, as file paths and as PEM text. */
export interface IssuedCertificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: string;
  readonly key: string;
}

interface IssueOptions {
  /** Default: `/CN=` and the name. */
  readonly subject?: string;
  /** Subject alternative names in OpenSSL syntax. Default: `IP:127.0.0.1,DNS:localhost`. */
  readonly altNames?: string;
  /** Extended key usages. Default: `serverAuth,clientAuth`. */
  readonly usages?: string;
  /** Default: 90. */
  readonly days?: number;
}

/** A temporary certificate authority. */
export interface TestAuthority {
  readonly caFile: string;
  readonly ca: string;
  /** Issues a server and client certificate whose common name is `name`. The same name reuses the same files. */
  issue(name: string, options?: IssueOptions): Promise<IssuedCertificate>;
  /** Returns the Redis server arguments that enable TLS on `port`, without client authentication. */
  redisArguments(port: number): Promise<readonly string[]>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Creates a certificate authority. Throws if `openssl` is not in PATH. */
export async function createAuthority(): Promise<TestAuthority> {
  const openssl = findOpenssl();
  if (openssl === null) throw new Error('openssl not found in PATH');
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-ca-'));
  const at = (name: string): string => path.join(directory, name);
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  const authority = [
    '-keyout',
    at('ca.key'),
    '-out',
    at('ca.pem'),
    '-subj',
    `/CN=${path.basename(directory)}`,
  ];
  await run(openssl, ['req', '-x509', '-days', '365', ...newKey, ...authority]);
  const issue = async (name: string, options: IssueOptions = {}): Promise<IssuedCertificate> => {
    const { altNames = 'IP:127.0.0.1,DNS:localhost', days = 90 } = options;
    const [certFile, keyFile, request] = [at(`${name}.pem`), at(`${name}.key`), at(`${name}.csr`)];
    await writeFile(
      at(`${name}.ext`),
      `subjectAltName=${altNames}\nextendedKeyUsage=${options.usages ?? 'serverAuth,clientAuth'}\n`,
    );
    const subject = [
      '-keyout',
      keyFile,
      '-out',
      request,
      '-subj',
      options.subject ?? `/CN=${name}`,
    ];
    await run(openssl, ['req', '-new', ...newKey, ...subject]);
    const signer = ['-CA', at('ca.pem'), '-CAkey', at('ca.key'), '-CAcreateserial'];
    const signed = ['-in', request, '-out', certFile, '-extfile', at(`${name}.ext`)];
    await run(openssl, ['x509', '-req', '-days', `${days}`, ...signer, ...signed]);
    const [cert, key] = await Promise.all([readFile(certFile, 'utf8'), readFile(keyFile, 'utf8')]);
    return { certFile, keyFile, cert, key };
  };
  const redisArguments = async (port: number): Promise<readonly string[]> => {
    const { certFile, keyFile } = await issue('redis');
    const files = ['--tls-cert-file', certFile, '--tls-key-file', keyFile];
    const trust = ['--tls-ca-cert-file', at('ca.pem'), '--tls-auth-clients', 'no'];
    return ['--tls-port', `${port}`, ...files, ...trust];
  };
  return {
    caFile: at('ca.pem'),
    ca: await readFile(at('ca.pem'), 'utf8'),
    issue,
    redisArguments,
    [Symbol.asyncDispose]: () => rm(directory, { recursive: true, force: true }),
  };
}

/** Paths of PEM files, as in the `tls` option of the libraries. */
export interface TlsFiles {
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  readonly caFile?: string | undefined;
}

/** Reads the files into options for `tls.connect`. */
export function readTlsFiles({ certFile, keyFile, caFile }: TlsFiles): ConnectionOptions {
  const [cert, key, ca] = [certFile, keyFile, caFile].map((file) =>
    file === undefined ? undefined : readFileSync(file),
  );
  return { cert, key, ca };
}

/** A certificate authority with one certificate for 127.0.0.1. */
export interface TestTls extends TestAuthority {
  /** The `tls` option of the libraries. */
  readonly options: {
    readonly certFile: string;
    readonly keyFile: string;
    readonly caFile: string;
  };
}

/** Creates a certificate authority and a certificate that all processes of a test can share. */
export async function createTestTls(): Promise<TestTls> {
  const authority = await createAuthority();
  const { certFile, keyFile } = await authority.issue('undermoon');
  return { ...authority, options: { certFile, keyFile, caFile: authority.caFile } };
}
