import type { TlsOptions } from '@undermoon/runtime';
import type { SettingValues } from './setting-values.ts';
import type { Requirement } from './cli/requirements.ts';
import type { ValuesOf } from './definition.ts';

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
    doc: 'Path of the certificate (PEM). The TLS files are reloaded when they change.',
  },
  tls_key_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'none',
    isEmptyAllowed: false,
    doc: 'Path of the private key (PEM) for `tls_cert_file`.',
  },
  tls_client_cert_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: '`tls_cert_file`',
    isEmptyAllowed: false,
    doc: 'Path of the certificate (PEM) for outgoing connections. `tls_cert_file` stands in for it only if it is valid for clients.',
  },
  tls_client_key_file: {
    type: 'string',
    group: 'TLS',
    default: null,
    unset: 'none',
    isEmptyAllowed: false,
    doc: 'Path of the private key (PEM) for `tls_client_cert_file`.',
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

/**
 * Returns the requirements of `TLS_SETTINGS`.
 * @param connectsWithTls Checks whether the program opens TLS connections that `tls_mode` does not govern.
 */
export function listTlsRequirements<Values extends ValuesOf<typeof TLS_SETTINGS>>(
  connectsWithTls: (values: Values) => boolean,
): Requirement<Values, keyof typeof TLS_SETTINGS>[] {
  const isEnabled = (values: Values): boolean =>
    values.tls_mode === 'auto'
      ? (values.tls_cert_file ?? values.tls_client_cert_file ?? values.tls_ca_file) !== null
      : values.tls_mode !== 'disabled';
  const otherwise = 'while TLS is disabled; see tls_mode';
  return [
    { names: ['tls_auth_clients'], isMet: isEnabled, otherwise },
    {
      names: [
        'tls_cert_file',
        'tls_key_file',
        'tls_client_cert_file',
        'tls_client_key_file',
        'tls_ca_file',
        'tls_server_name',
      ],
      isMet: (values) => isEnabled(values) || connectsWithTls(values),
      otherwise,
    },
  ];
}

/** Converts the values of `TLS_SETTINGS` to the `tls` option of the libraries. */
export function toTlsOptions(
  values: Pick<SettingValues<typeof TLS_SETTINGS>, keyof typeof TLS_SETTINGS>,
): TlsOptions {
  return {
    mode: values.tls_mode === 'auto' ? undefined : values.tls_mode,
    certFile: values.tls_cert_file ?? undefined,
    keyFile: values.tls_key_file ?? undefined,
    clientCertFile: values.tls_client_cert_file ?? undefined,
    clientKeyFile: values.tls_client_key_file ?? undefined,
    caFile: values.tls_ca_file ?? undefined,
    serverName: values.tls_server_name ?? undefined,
    authClients: values.tls_auth_clients,
  };
}
