import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { createSecureContext } from 'node:tls';
import { formatRedisFlags } from '@undermoon/cluster-meta';
import { createAuthority, issueCertificate } from '@undermoon/machine/certificates';
import { RawClient } from '@undermoon/testkit';
import { connectWith, type Dial } from '../databases.ts';
import type { ProgramName } from '../programs.ts';
import { LAB_DIR } from './enter-lab.ts';
import { SUBNET } from './network.ts';

const CA_FILE = path.join(LAB_DIR, 'ca.crt');
const CERT_FILE = path.join(LAB_DIR, 'tls.crt');
const KEY_FILE = path.join(LAB_DIR, 'tls.key');
const SOCKET_FILE = 'redis.sock';
const HOSTS_MAX = 16;

/** TLS and passwords as `undermoon init` sets them up, except that all hosts share one certificate. */
export class LabSecurity {
  /** Of the default user, on the proxies and the Redis servers. */
  readonly password = 'test-password';
  readonly tls: { readonly caFile: string; readonly mode: 'require' } = {
    caFile: CA_FILE,
    mode: 'require',
  };
  /** In PEM format. */
  readonly ca: string;
  /** Connects without logging in, as the Sentinel port expects. */
  readonly dialTls: Dial;
  readonly dial: Dial;

  /** Writes the certificates to the lab's directory. */
  static async create(): Promise<LabSecurity> {
    const authority = await createAuthority('undermoon lab CA');
    const hosts = Array.from({ length: HOSTS_MAX }, (_, index) => `${SUBNET}.${index + 1}`);
    const { cert, key } = await issueCertificate(authority, { commonName: 'undermoon', hosts });
    writeFileSync(CA_FILE, authority.cert);
    writeFileSync(CERT_FILE, cert);
    writeFileSync(KEY_FILE, key, { mode: 0o600 });
    return new LabSecurity(authority.cert);
  }

  private constructor(ca: string) {
    const secureContext = createSecureContext({ ca });
    this.ca = ca;
    this.dialTls = (address, timeout) => RawClient.connectTls(address, { secureContext, timeout });
    this.dial = (address, timeoutMs) =>
      connectWith(address, [['AUTH', this.password]], timeoutMs, this.dialTls);
  }

  /** Returns the environment variables of a program. */
  getVariables(program: ProgramName): Record<string, string> {
    return {
      UNDERMOON_TLS_MODE: 'require',
      UNDERMOON_TLS_CA_FILE: CA_FILE,
      UNDERMOON_TLS_CERT_FILE: CERT_FILE,
      UNDERMOON_TLS_KEY_FILE: KEY_FILE,
      ...(program === 'undermoon-proxy' && {
        UNDERMOON_PASSWORD: this.password,
        UNDERMOON_BACKEND_PASSWORD: this.password,
      }),
    };
  }

  /** @param serverDir The directory of each Redis server, with `{port}` in place of its port. */
  listProxyFlags(serverDir: string): string[] {
    return ['--backend-tls=true', `--backend-socket-path=${path.join(serverDir, SOCKET_FILE)}`];
  }

  listRedisFlags(port: number): string[] {
    return formatRedisFlags({
      port: 0,
      unixsocket: SOCKET_FILE,
      requirepass: this.password,
      masterauth: this.password,
      'tls-port': port,
      'tls-replication': true,
      'tls-auth-clients': false,
      'tls-ca-cert-file': CA_FILE,
      'tls-cert-file': CERT_FILE,
      'tls-key-file': KEY_FILE,
    });
  }
}
