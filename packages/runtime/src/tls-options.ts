/**
 * How a process uses TLS. Stepping through the modes in this order enables TLS on a running system.
 * - `disabled`: plaintext only.
 * - `allow`: accepts TLS and plaintext on the same port, and connects in plaintext.
 * - `prefer`: accepts both, and connects with TLS.
 * - `require`: TLS only.
 */
export type TlsMode = 'disabled' | 'allow' | 'prefer' | 'require';

/** The TLS configuration of a process. The files are in PEM format, and changes to them apply within a second. */
export interface TlsOptions {
  /** Default: `require` if a certificate or CA is given, otherwise `disabled`. */
  readonly mode?: TlsMode | undefined;
  /** The certificate, followed by any intermediate CAs. It is presented to clients. */
  readonly certFile?: string | undefined;
  /** The unencrypted private key of `certFile`. */
  readonly keyFile?: string | undefined;
  /** The certificate for servers that request one. Default: `certFile`, unless its extended key usages lack `clientAuth`. */
  readonly clientCertFile?: string | undefined;
  /** The unencrypted private key of `clientCertFile`. */
  readonly clientKeyFile?: string | undefined;
  /** The CAs that sign the certificates of servers and clients. Default: the public CAs, for servers only. */
  readonly caFile?: string | undefined;
  /** The contents of `caFile`, for a client that has no such file. */
  readonly ca?: string | undefined;
  /** The name that the certificates of servers must contain. Default: the host of each address. */
  readonly serverName?: string | undefined;
  /** Whether clients must present a certificate that `caFile` verifies. Default: `no`. */
  readonly authClients?: 'no' | 'optional' | 'yes' | undefined;
}

/** The names of `TlsOptions` as object keys, so that the compiler checks that none is missing. */
export const TLS_OPTION_NAMES: Readonly<Record<keyof TlsOptions, 0>> = {
  mode: 0,
  certFile: 0,
  keyFile: 0,
  clientCertFile: 0,
  clientKeyFile: 0,
  caFile: 0,
  ca: 0,
  serverName: 0,
  authClients: 0,
};
