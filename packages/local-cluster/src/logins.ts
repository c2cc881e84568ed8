import type { AdminOptions } from '@undermoon/admin';
import { readCertificates, Secret } from '@undermoon/runtime/node';

import type { CredentialFiles } from './credentials.ts';
import type { ProgramSettings } from './local-process.ts';
import type { ClusterSettings } from './options.ts';

/** What a client needs in order to connect. Fields that the cluster does not require are absent. */
export interface ClientOptions {
  readonly password?: string;
  /** `ca` is in PEM format. */
  readonly tls?: { readonly ca: string };
}

/** Collects the secrets that the processes were given, whether they were generated or are part of `settings`. */
export function readLogins(
  brokerUrl: string,
  settings: ClusterSettings,
  files: CredentialFiles | null,
): { readonly adminOptions: AdminOptions; readonly clientOptions: ClientOptions } {
  const password = readSecret(settings.proxy, 'password', files?.password);
  const control = readSecret(settings.proxy, 'control_password', files?.controlPassword);
  const redis = readSecret(settings.redis, 'requirepass', files?.redisPassword);
  const caFile = files?.tls?.caFile;
  return {
    adminOptions: {
      broker: brokerUrl,
      token: readSecret(settings.broker, 'token', files?.brokerToken),
      credentials: {
        proxies: control === null ? null : { username: 'undermoon', password: control },
        servers: redis === null ? null : { username: null, password: redis },
      },
      tls: { caFile },
      backendTls: caFile !== undefined,
    },
    clientOptions: {
      ...(password !== null && { password }),
      ...(caFile !== undefined && { tls: { ca: readCertificates(caFile) } }),
    },
  };
}

function readSecret(
  settings: ProgramSettings | undefined,
  name: string,
  file: string | undefined,
): string | null {
  return settings?.[name]?.toString() ?? (file === undefined ? null : new Secret({ file }).current);
}
