// Secrets come from the environment or from files, never from flags, because other users can read command lines.
import { statSync } from 'node:fs';

import type { AccessOptions, UpstreamProxyOptions } from '@undermoon/admin';
import type { TlsOptions } from '@undermoon/runtime';
import { Secret, type SecretSource } from '@undermoon/runtime/node';
import { TLS_SETTINGS } from '@undermoon/settings';

import { usage, type Flag, type Invocation } from '../command-line.ts';

/** The flags that `readAccessOptions` and `readToken` use. Each can also be set as an `UNDERMOON_*` variable. */
export const LOGIN_FLAGS: readonly Flag[] = [
  {
    name: 'broker-token-file',
    value: 'path',
    doc: 'File with the broker token (default: $UNDERMOON_BROKER_TOKEN_FILE, or the token in $UNDERMOON_BROKER_TOKEN)',
  },
  {
    name: 'tls-ca-file',
    value: 'path',
    doc: 'Use TLS and trust this CA (default: $UNDERMOON_TLS_CA_FILE; the other TLS flags have such variables too)',
  },
  { name: 'tls-cert-file', value: 'path', doc: 'Client certificate, for servers that require one' },
  { name: 'tls-key-file', value: 'path', doc: 'Private key of the client certificate' },
  {
    name: 'tls-server-name',
    value: 'name',
    doc: 'Name that server certificates must contain (default: the host of each address)',
  },
  {
    name: 'tls-mode',
    value: 'mode',
    doc: '"require" uses TLS with the public CAs too; "disabled" turns it off',
  },
  { name: 'backend-tls', doc: 'Connect to the Redis servers with TLS' },
];

/** The flag that `readUpstreamProxy` uses. */
export const UPSTREAM_PROXY_FLAG: Flag = {
  name: 'proxy',
  value: 'host:port',
  doc: 'Query this proxy in upstream mode instead of a broker, with $UNDERMOON_PASSWORD and $UNDERMOON_USERNAME',
};

/** Reads `--proxy` and the login for it. Returns `null` without the flag. */
export function readUpstreamProxy(invocation: Invocation): UpstreamProxyOptions | null {
  const proxy = invocation.text('proxy');
  if (proxy === null) return null;
  if (invocation.has('broker') || invocation.has('cluster') || invocation.args.length > 0)
    throw usage('--proxy cannot be combined with --broker or a cluster');
  const password = readSecret(invocation, 'password');
  const username = readSetting(invocation, 'username') ?? null;
  const proxies = password === null ? null : { username, password };
  return { proxy, credentials: { proxies }, tls: readTlsOptions(invocation) };
}

/** Reads the broker token. A file is checked and returned as such, so that the token can be rotated. */
export function readToken(invocation: Invocation): SecretSource | null {
  return findSecret(invocation, 'broker-token');
}

/** Reads the variables that the servers use, so that one environment works for all of them. */
export function readAccessOptions(invocation: Invocation): AccessOptions {
  const control = readSecret(invocation, 'control-password');
  const source = findSecret(invocation, 'backend-password');
  const backend = source === null ? null : new Secret(source);
  const username = readSetting(invocation, 'backend-username') ?? null;
  const backendTls = readSetting(invocation, 'backend-tls');
  return {
    credentials: {
      proxies: control === null ? null : { username: 'undermoon', password: control },
      servers: backend && {
        username,
        // "backup run" outlives a rotation of the password.
        get password() {
          return backend.current;
        },
      },
    },
    tls: readTlsOptions(invocation),
    backendTls: invocation.has('backend-tls') || /^(?:true|yes|on|1)$/i.test(backendTls ?? ''),
  };
}

/**
 * Reads the first line of the file in the setting `<name>-file`, or else the variable of `name`.
 * @throws CommandError USAGE if the file is unreadable or empty
 */
export function readSecret(invocation: Invocation, name: string): string | null {
  const source = findSecret(invocation, name);
  return source && new Secret(source).current;
}

function findSecret(invocation: Invocation, name: string): SecretSource | null {
  const file = readSetting(invocation, `${name}-file`);
  const source = file === undefined ? readSetting(invocation, name) : { file };
  if (source === undefined) return null;
  try {
    const { current } = new Secret(source);
    // A pipe can be read only once.
    return file !== undefined && statSync(file).isFile() ? source : current;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw usage(`cannot read the ${name.replaceAll('-', ' ')}: ${error.message}`);
  }
}

function readTlsOptions(invocation: Invocation): TlsOptions {
  const { values } = TLS_SETTINGS.tls_mode;
  const text = readSetting(invocation, 'tls-mode') ?? 'auto';
  const mode = values.find((value) => value === text.toLowerCase());
  if (mode === undefined) {
    throw usage(`--tls-mode: expected one of ${values.join(', ')}, got ${JSON.stringify(text)}`);
  }
  return {
    mode: mode === 'auto' ? undefined : mode,
    caFile: readSetting(invocation, 'tls-ca-file'),
    certFile: readSetting(invocation, 'tls-cert-file'),
    keyFile: readSetting(invocation, 'tls-key-file'),
    // The variables of a server on this machine. A flag overrides them.
    ...(!invocation.has('tls-cert-file') && {
      clientCertFile: readSetting(invocation, 'tls-client-cert-file'),
      clientKeyFile: readSetting(invocation, 'tls-client-key-file'),
    }),
    serverName: readSetting(invocation, 'tls-server-name'),
  };
}

/** Returns the value of a flag, or else of its variable. An empty value counts as unset. */
function readSetting(invocation: Invocation, name: string): string | undefined {
  const variable = `UNDERMOON_${name.toUpperCase().replaceAll('-', '_')}`;
  return invocation.text(name) || invocation.env[variable] || undefined;
}
