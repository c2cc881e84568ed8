// Loads the configured passwords, and rejects combinations of options that would leave the proxy unprotected.
import { compileUser } from '@undermoon/acl';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import {
  isDeepEqual,
  isLoopbackHost,
  loadControlPassword,
  Secret,
  type SecretSource,
  type TlsOptions,
} from '@undermoon/runtime/node';
import { type ConfiguredLogin, DEFAULT_USER } from '../auth/user-table.ts';
import { ProxyError } from '../errors.ts';
import { findServerCredentials, type Upstream } from './upstream-option.ts';

const SET_PASSWORD =
  'Set password (UNDERMOON_PASSWORD) for clients, or set protected_mode to false to serve anyone.';
const PROTECT_DEFAULT_USER =
  'In acl_file, give the default user a password or turn it off, or set protected_mode to false to serve anyone.';

type SecretName = 'password' | 'controlPassword' | 'backendPassword' | 'sentinelPassword';
type SecretOptions = Readonly<Record<SecretName | `${SecretName}File`, string | null>>;

/** The configured passwords. Each event loop has its own instances, which follow the files independently. */
export interface ProxySecrets {
  readonly client: Secret | null;
  readonly control: Secret | null;
  readonly backend: Secret | null;
  readonly sentinel: Secret | null;
}

/** The options that decide which login clients need. */
interface ClientLoginOptions {
  readonly upstream: Upstream | null;
  readonly aclFile: string | null;
  readonly backendUsername: string | null;
  readonly backendTls: boolean;
  readonly tls: TlsOptions;
  /** The expiring login that the `upstreamCredentials` callback supplies, or `null` without that option. */
  readonly upstreamLogin: object | null;
  readonly protectedMode: boolean;
  /** True if the application verifies logins with its `authenticate` callback. */
  readonly hasAuthenticate: boolean;
}

export interface ProtectedModeOptions extends ClientLoginOptions {
  /** False if the proxy does not listen on `address`, as when the application hands it the connections. */
  readonly hasMainPort: boolean;
  readonly address: NodeAddress | null;
  readonly standaloneAddress: NodeAddress | null;
  readonly replicaAddress: NodeAddress | null;
  readonly readerAddress: NodeAddress | null;
  readonly singleNodeAddress: NodeAddress | null;
  readonly allowUnauthenticatedControl: boolean;
}

/** @throws if a password is given twice, or its file is unreadable or empty. */
export function loadSecrets(options: SecretOptions, logger: Logger): ProxySecrets {
  const load = (
    name: SecretName,
    create = (source: SecretSource) => new Secret(source, logger),
  ): Secret | null => {
    const value = options[name];
    const file = options[`${name}File`];
    if (file === null) return value === null ? null : create(value);
    if (value === null) return create({ file });
    throw new ProxyError('INVALID_OPTION', `${name}: cannot be combined with ${name}File`);
  };
  return {
    client: load('password'),
    control: load('controlPassword', (source) => loadControlPassword(source, logger)),
    backend: load('backendPassword'),
    sentinel: load('sentinelPassword'),
  };
}

/** No password is accepted. Clients get in only with a grant from the application. */
const NO_PASSWORDS: ConfiguredLogin = { username: DEFAULT_USER, passwords: { all: [] } };

/**
 * Returns the login that clients need, or `null` if there is none. A proxy is never less protected than its upstream,
 * so without an authentication of its own it asks for the upstream's login.
 */
export function findClientLogin(
  options: ClientLoginOptions,
  { client, backend }: ProxySecrets,
): ConfiguredLogin | null {
  if (client !== null) return { username: DEFAULT_USER, passwords: client };
  const login = findUpstreamLogin(options, backend);
  // An ACL file has all named users, with their rules.
  const isNamed = login !== null && login.username !== DEFAULT_USER;
  return isNamed && options.aclFile !== null ? NO_PASSWORDS : login;
}

/**
 * Returns the upstream's login for clients to share. It is `NO_PASSWORDS` if the upstream has one that cannot be
 * shared, and `null` if clients need none or authenticate in another way.
 */
function findUpstreamLogin(
  options: ClientLoginOptions,
  backend: Secret | null,
): ConfiguredLogin | null {
  const { upstream, tls } = options;
  if (upstream === null || !options.protectedMode) return null;
  if (options.hasAuthenticate || requiresCertificate(tls)) return null;
  const logins = upstream.seeds.map(({ address }) => findServerCredentials(upstream, address));
  const [first = null] = logins;
  // The login of one shard must not open the others.
  if (logins.some((login) => !isDeepEqual(login, first))) return NO_PASSWORDS;
  if (first !== null)
    return {
      username: first.username ?? DEFAULT_USER,
      passwords: new Secret(first.password),
      isInherited: true,
    };
  if (backend !== null)
    return {
      username: options.backendUsername ?? DEFAULT_USER,
      passwords: backend,
      isInherited: true,
    };
  // Clients can share neither the proxy's certificate nor an expiring password.
  const hasCertificate = (tls.clientCertFile ?? tls.certFile) !== undefined;
  const presentsCertificate = hasCertificate && (upstream.usesTls || options.backendTls);
  return presentsCertificate || options.upstreamLogin !== null ? NO_PASSWORDS : null;
}

/** Checks whether every client must present a certificate. In the other modes, a client can connect without TLS. */
function requiresCertificate({ authClients, certFile, mode = 'require' }: TlsOptions): boolean {
  return authClients === 'yes' && certFile !== undefined && mode === 'require';
}

/** @throws ProxyError INVALID_OPTION unless the `upstreamCredentials` callback is the only login for an upstream. */
export function checkUpstreamCredentials(
  callback: unknown,
  upstream: Upstream | null,
  secrets: ProxySecrets,
): void {
  // `undefined` without an upstream.
  const hasLogin = upstream?.seeds.some(({ address }) => findServerCredentials(upstream, address));
  if (typeof callback === 'function' && hasLogin === false && secrets.backend === null) return;
  const text =
    'upstreamCredentials: expected a function, together with upstream and without another password for its servers';
  throw new ProxyError('INVALID_OPTION', text);
}

/**
 * System users bypass `authenticate` and plugins, and without a control password anyone can log in as one. In upstream
 * mode there are no system users.
 * @throws ProxyError INVALID_OPTION if one of these options is set without a control password.
 */
export function checkControlPassword(
  input: {
    readonly authenticate?: unknown;
    readonly plugins?: readonly unknown[] | undefined;
    readonly upstream?: unknown;
  },
  secrets: ProxySecrets,
): void {
  if (secrets.control !== null || (input.upstream ?? null) !== null) return;
  const hasPlugins = (input.plugins?.length ?? 0) > 0;
  if (input.authenticate === undefined && !hasPlugins) return;
  throw new ProxyError(
    'INVALID_OPTION',
    `${hasPlugins ? 'plugins' : 'authenticate'}: requires controlPassword, or any client could bypass it by logging in as another proxy`,
  );
}

/**
 * Like Redis' protected mode, but it fails at startup, when an administrator is watching.
 * @param defaultRules The definition of the default user in the ACL file.
 * @throws ProxyError INVALID_OPTION if other machines could use the proxy without credentials.
 */
export function checkProtectedMode(
  options: ProtectedModeOptions,
  secrets: ProxySecrets,
  defaultRules?: string,
): void {
  const { client, control } = secrets;
  if (options.allowUnauthenticatedControl && control !== null) {
    const text = 'allowUnauthenticatedControl: cannot be combined with a control password';
    throw new ProxyError('INVALID_OPTION', text);
  }
  if (control !== null && client?.all.some((password) => control.matches(password)) === true) {
    const text = 'control_password must differ from password, or every client is an administrator';
    throw new ProxyError('INVALID_OPTION', text);
  }
  const login = findClientLogin(options, secrets);
  if (login === NO_PASSWORDS && options.hasMainPort && options.aclFile === null) {
    const problem =
      'Refusing to serve a protected upstream without credentials (protected mode). Clients cannot share its login, which expires, is a certificate or differs between servers.';
    throw new ProxyError('INVALID_OPTION', `${problem} ${SET_PASSWORD}`);
  }
  const exposed = [
    options.address,
    options.standaloneAddress,
    options.replicaAddress,
    options.readerAddress,
    options.singleNodeAddress,
  ].find((address) => address !== null && !isLoopbackHost(getAddressHost(address)));
  if (exposed === undefined) return;
  const fixes: string[] = [];
  if (control === null && !options.allowUnauthenticatedControl && options.upstream === null) {
    fixes.push(
      'Set control_password (UNDERMOON_CONTROL_PASSWORD), the same as on the coordinators and brokers.',
    );
  }
  // Clients get in freely with an empty password, or with none unless `authenticate` checks them. The default user of
  // the ACL file decides that if there is one, and otherwise `login`.
  if (options.protectedMode && defaultRules !== undefined) {
    const user = compileUser(defaultRules);
    const isOpen = user.hasNoPassword ? !options.hasAuthenticate : user.checkPassword('');
    if (user.isEnabled && isOpen) fixes.push(PROTECT_DEFAULT_USER);
  } else if (
    options.protectedMode &&
    (login?.passwords.all.includes('') ?? !options.hasAuthenticate)
  )
    fixes.push(SET_PASSWORD);
  if (fixes.length === 0) return;
  const problem = `Refusing to listen on ${exposed} without credentials (protected mode).`;
  throw new ProxyError('INVALID_OPTION', [problem, ...fixes].join(' '));
}
