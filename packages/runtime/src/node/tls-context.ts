import type { Buffer } from 'node:buffer';
import type { X509Certificate } from 'node:crypto';
import { isIP, Socket } from 'node:net';
import tls from 'node:tls';
import { isInstance } from '../realms.ts';
import { type Logger, silentLogger } from '../logger.ts';
import { rejectUnknownOptions } from '../nearest.ts';
import { type TlsMode, type TlsOptions, TLS_OPTION_NAMES } from '../tls-options.ts';
import { invalidOption } from '../invalid-option.ts';
import { parsePem, readPemFile } from './pem.ts';
import { ReloadingFiles } from './reloading-files.ts';

/** The first byte of a TLS connection. No RESP or HTTP request starts with it. */
export const TLS_HANDSHAKE_BYTE = 0x16;

const HANDSHAKE_TIMEOUT_MS = 10_000;
const MODES: readonly TlsMode[] = ['disabled', 'allow', 'prefer', 'require'];
const CLIENT_AUTH_OID = '1.3.6.1.5.5.7.3.2';

interface Certificates {
  readonly secureContext: tls.SecureContext;
  /**
   * Never listens. Only a `tls.Server` verifies clients; a bare `TLSSocket` does not. Each reload creates a new one
   * with new ticket keys, so that a client whose CA was removed cannot resume its session.
   */
  readonly server: tls.Server;
  readonly expiresAt: number | null;
}

/** The certificates of one event loop, for both ends of a connection. Reloading them affects only new connections. */
export class TlsContext {
  readonly mode: TlsMode;
  /** Options for `tls.connect`. `secureContext` is a getter, so spread the object again for each connection. */
  readonly connectOptions: tls.ConnectionOptions;
  /** `connectOptions` if `mode` says to connect to other undermoon processes with TLS, otherwise `null`. */
  readonly peerOptions: tls.ConnectionOptions | null;
  readonly #options: TlsOptions;
  readonly #logger: Logger;
  readonly #handshakes = new WeakMap<Socket, (result: tls.TLSSocket | Error) => void>();
  #certificates: ReloadingFiles<Certificates> | null = null;

  /** Throws if the options are inconsistent or a file is invalid. The message names the setting. */
  constructor(options: TlsOptions = {}, logger: Logger = silentLogger) {
    rejectUnknownOptions(options, TLS_OPTION_NAMES, 'tls');
    validateOptions(options);
    const { certFile, caFile, serverName } = options;
    const hasFiles = (certFile ?? options.clientCertFile ?? caFile ?? options.ca) !== undefined;
    this.#options = options;
    this.#logger = logger;
    this.mode = options.mode ?? (hasFiles ? 'require' : 'disabled');
    const load = (): Certificates => this.#load();
    this.connectOptions = {
      get secureContext() {
        return load().secureContext;
      },
      // Explicit, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect.
      rejectUnauthorized: true,
      ...(serverName !== undefined && {
        ...(isIP(serverName) === 0 && { servername: serverName }),
        checkServerIdentity: (_host, certificate) =>
          tls.checkServerIdentity(serverName, certificate),
      }),
    };
    this.peerOptions =
      this.mode === 'prefer' || this.mode === 'require' ? this.connectOptions : null;
    if (hasFiles) load();
  }

  /** When the first certificate or CA in the files expires, in milliseconds since the Unix epoch. */
  get expiresAt(): number | null {
    return this.#certificates?.value.expiresAt ?? null;
  }

  /** True if it has a certificate of its own to present. */
  get hasCertificate(): boolean {
    return (this.#options.clientCertFile ?? this.#options.certFile) !== undefined;
  }

  /** Throws if `mode` accepts TLS but there is no certificate. A server calls this before it listens. */
  checkCanAccept(): void {
    if (this.mode === 'disabled' || this.#options.certFile !== undefined) return;
    throw invalidOption(
      'tls_cert_file and tls_key_file are required to accept TLS connections; set them, or set tls_mode to "disabled"',
    );
  }

  /**
   * Runs the server side of a handshake, starting with any bytes that are buffered in `socket`. Rejects and destroys
   * the socket if the handshake fails, takes more than 10 seconds, or the client's certificate is not trusted.
   * The caller must listen for `error` on the result.
   */
  handshake(socket: Socket): Promise<tls.TLSSocket> {
    return new Promise((resolve, reject) => {
      const finish = (result: tls.TLSSocket | Error): void => {
        if (!this.#handshakes.delete(socket)) return;
        clearTimeout(timer);
        if (isInstance(result, Error)) {
          socket.destroy();
          reject(result);
        } else resolve(result);
      };
      // Not `handshakeTimeout`, which is an idle timeout that a slow client can extend forever.
      const timer = setTimeout(
        () => finish(new Error('TLS handshake timed out')),
        HANDSHAKE_TIMEOUT_MS,
      );
      timer.unref();
      this.#handshakes.set(socket, finish);
      if (socket.destroyed) finish(new Error('connection closed before the TLS handshake'));
      else this.#load().server.emit('connection', socket);
    });
  }

  /**
   * Applies `mode` to a new connection. Unless TLS is disabled, the client must start sending within 10 seconds.
   * @param onPlaintextRefused Takes over a plaintext connection in mode `require`, to send an error and close it.
   * @returns The TLS socket, `socket` itself with its input unread, or `null` if the connection was not accepted.
   */
  async accept(
    socket: Socket,
    onPlaintextRefused: (socket: Socket) => void,
  ): Promise<Socket | null> {
    if (this.mode === 'disabled') return socket;
    const first = await peekFirstByte(socket);
    if (first === null) return null;
    if (first !== TLS_HANDSHAKE_BYTE) {
      if (this.mode !== 'require') return socket;
      onPlaintextRefused(socket);
      return null;
    }
    const client = socket.remoteAddress;
    return await this.handshake(socket).then(
      (secure) => secure.on('error', () => secure.destroy()),
      (error: unknown) => {
        this.#logger.debug({ client, error: String(error) }, 'TLS handshake failed');
        return null;
      },
    );
  }

  /** Lazy, so that a process without TLS never initializes OpenSSL contexts. */
  #load(): Certificates {
    if (this.#certificates === null) {
      const { certFile, keyFile, clientCertFile, clientKeyFile, caFile } = this.#options;
      const paths = [certFile, keyFile, clientCertFile, clientKeyFile, caFile];
      const files = paths.filter((file) => file !== undefined);
      const parse = (texts: readonly string[]): Certificates =>
        this.#createCertificates(paths.map((file) => file && texts[files.indexOf(file)]));
      this.#certificates = new ReloadingFiles(files, parse, this.#logger, readPemFile);
    }
    return this.#certificates.value;
  }

  #createCertificates(texts: readonly (string | undefined)[]): Certificates {
    const options = this.#options;
    const cert = loadPem('tls_cert_file', options.certFile, texts[0]);
    const key = loadPem('tls_key_file', options.keyFile, texts[1]);
    const clientCert = loadPem('tls_client_cert_file', options.clientCertFile, texts[2]);
    const clientKey = loadPem('tls_client_key_file', options.clientKeyFile, texts[3]);
    const ca = loadPem('tls_ca_file', options.caFile, texts[4] ?? options.ca);
    const expiries = [cert, clientCert, ca]
      .flatMap((pem) => pem?.certificates ?? [])
      .map(({ validTo }) => Date.parse(validTo));
    const material = {
      cert: cert?.text,
      key: key?.text,
      ca: ca?.text,
      minVersion: 'TLSv1.2',
    } as const;
    const shared = createSecureContext('tls', material);
    const secureContext =
      clientCert === null && !isServerOnly(cert?.certificates[0])
        ? shared
        : createSecureContext('tls_client', {
            ...material,
            cert: clientCert?.text,
            key: clientKey?.text,
          });
    const { authClients = 'no' } = this.#options;
    const requestCert = authClients !== 'no';
    const server = tls.createServer({
      ...material,
      requestCert,
      rejectUnauthorized: authClients === 'yes',
    });
    const finish = (socket: tls.TLSSocket, error: Error | null): void => {
      const failure = findCertificateError(socket, requestCert) ?? error;
      if (failure !== null) socket.on('error', () => undefined).destroy();
      // Node.js has no public link from a TLS socket to the socket that it wraps.
      const wrapped: unknown = Reflect.get(socket, '_parent');
      if (wrapped instanceof Socket) this.#handshakes.get(wrapped)?.(failure ?? socket);
    };
    server.on('secureConnection', (socket) => finish(socket, null));
    server.on('tlsClientError', (error, socket) => finish(socket, error));
    return {
      secureContext,
      server,
      expiresAt: expiries.length === 0 ? null : Math.min(...expiries),
    };
  }
}

function validateOptions(options: TlsOptions): void {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && typeof value !== 'string')
      throw invalidOption(`tls.${name}: expected a string`);
  }
  const { mode, certFile, keyFile, caFile, authClients = 'no' } = options;
  if (mode !== undefined && !MODES.includes(mode)) {
    throw invalidOption(`tls_mode must be one of ${MODES.join(', ')}`);
  }
  if (!['no', 'optional', 'yes'].includes(authClients)) {
    throw invalidOption('tls_auth_clients must be one of no, optional, yes');
  }
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw invalidOption('tls_cert_file and tls_key_file must be set together');
  }
  if ((options.clientCertFile === undefined) !== (options.clientKeyFile === undefined)) {
    throw invalidOption('tls_client_cert_file and tls_client_key_file must be set together');
  }
  if (authClients !== 'no' && caFile === undefined) {
    throw invalidOption(
      'tls_auth_clients requires tls_ca_file, or any public certificate would be accepted',
    );
  }
}

/** A server rejects such a certificate from a client, even if it would accept a client without one. */
function isServerOnly(certificate: X509Certificate | undefined): boolean {
  // Despite its name and type, this lists the extended key usages, and is undefined if all are allowed.
  return certificate?.keyUsage?.includes(CLIENT_AUTH_OID) === false;
}

function createSecureContext(prefix: string, options: tls.SecureContextOptions): tls.SecureContext {
  try {
    return tls.createSecureContext(options);
  } catch (cause) {
    const text = `${prefix}_key_file must contain the unencrypted PEM key of ${prefix}_cert_file (${String(cause)})`;
    throw invalidOption(text, cause);
  }
}

function loadPem(
  setting: string,
  file: string | undefined,
  text: string | undefined,
): { readonly text: string; readonly certificates: readonly X509Certificate[] } | null {
  if (text === undefined) return null;
  const blocks = parsePem(text, file ?? setting);
  const certificates = blocks.flatMap((block) => block.certificate ?? []);
  const isKey = setting.endsWith('_key_file');
  if (isKey ? blocks.length === certificates.length : certificates.length === 0) {
    const where = file === undefined ? '' : `: ${file}`;
    throw invalidOption(`${setting} contains no PEM ${isKey ? 'key' : 'certificate'}${where}`);
  }
  return { text: blocks.map((block) => block.text).join(''), certificates };
}

/** As in Redis, an optional certificate may be missing, but not invalid. */
function findCertificateError(socket: tls.TLSSocket, isRequested: boolean): Error | null {
  if (!isRequested || socket.authorized || !socket.authorizationError) return null;
  if (!socket.destroyed && socket.getPeerX509Certificate() === undefined) return null;
  return new Error(`client certificate rejected: ${String(socket.authorizationError)}`);
}

/** Resolves with the first byte, which stays in the socket's buffer. Destroys the socket if none arrives in time. */
function peekFirstByte(socket: Socket): Promise<number | null> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.destroy(), HANDSHAKE_TIMEOUT_MS).unref();
    const finish = (first: number | null): void => {
      clearTimeout(timer);
      socket.off('readable', onReadable).off('close', onClose);
      resolve(first);
    };
    const onClose = (): void => finish(null);
    const onReadable = (): void => {
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion
      const bytes = socket.read() as Buffer | null;
      if (bytes === null) socket.destroy();
      else {
        socket.unshift(bytes);
        finish(bytes[0] ?? null);
      }
    };
    socket.on('error', () => socket.destroy());
    socket.on('close', onClose).on('readable', onReadable);
  });
}
