import type { TlsOptions } from '@undermoon/runtime';
import type { StringSetting } from './definition.ts';
import { SettingsError } from './errors.ts';
import type { SettingValues } from './setting-values.ts';

/** The TLS settings of every program. */
export const TLS_SETTINGS = {
  tls_mode: {
    type: 'enum',
    group: 'TLS',
    default: 'auto',
    values: ['auto', 'disabled', 'allow', 'prefer', 'require'],
    doc: '`require`: TLS only. `prefer`: also accept plaintext on the same port. `allow`: accept both, but connect in plaintext. `auto`: `require` if a certificate or CA is set, otherwise `disabled`.',
  },
  tls_cert_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'none',
    isEmptyAllowed: false,
    doc: 'Path of the certificate (PEM), used as both server and client certificate. The TLS files are reloaded when they change.',
  },
  tls_key_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'none',
    isEmptyAllowed: false,
    doc: 'Path of the private key (PEM) for `tls_cert_file`.',
  },
  tls_ca_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'the public CAs',
    isEmptyAllowed: false,
    doc: 'Path of the CA certificates (PEM) that verify servers and clients.',
  },
  tls_server_name: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'the host of each address',
    isEmptyAllowed: false,
    doc: 'Name that the certificates of other servers must contain.',
  },
  tls_auth_clients: {
    type: 'enum',
    group: 'TLS',
    default: 'no',
    values: ['no', 'optional', 'yes'],
    doc: 'Whether TLS clients must present a certificate that `tls_ca_file` verifies.',
  },
} as const;

/** Converts the values of `TLS_SETTINGS` to the `tls` option of the libraries. */
export function toTlsOptions(
  values: Pick<SettingValues<typeof TLS_SETTINGS>, keyof typeof TLS_SETTINGS>,
): TlsOptions {
  return {
    mode: values.tls_mode === 'auto' ? undefined : values.tls_mode,
    certFile: values.tls_cert_file ?? undefined,
    keyFile: values.tls_key_file ?? undefined,
    caFile: values.tls_ca_file ?? undefined,
    serverName: values.tls_server_name ?? undefined,
    authClients: values.tls_auth_clients,
  };
}

/** Defines the setting `<key>_file`, from which the secret setting `key` can be read instead. */
export function secretFileSetting(
  key: string,
  group: string,
): StringSetting & { readonly default: null } {
  return {
    type: 'string',
    group,
    default: null,
    unset: 'none',
    isEmptyAllowed: false,
    doc: `Path of a file that contains \`${key}\`, reloaded when it changes. For rotation it can have several lines: the first is sent, and all are accepted.`,
  };
}

/**
 * Returns the secret that `key` or `<key>_file` configures, or `null` if there is none. An empty value counts as unset.
 * @throws SettingsError if both are set
 */
export function toSecretSource<K extends string>(
  values: Readonly<Record<NoInfer<K> | `${NoInfer<K>}_file`, string | null>>,
  key: K,
): string | { readonly file: string } | null {
  const value: string | null = values[key] || null;
  const file: string | null = values[`${key}_file`];
  if (file === null) return value;
  if (value === null) return { file };
  throw new SettingsError({
    code: 'INVALID_VALUE',
    text: `set either ${key} or ${key}_file, not both`,
  });
}
