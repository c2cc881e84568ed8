import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import {
  isLoopbackHost,
  loadControlPassword,
  Secret,
  type SecretSource,
} from '@undermoon/runtime/node';
import { ProxyError } from '../errors.ts';
import { findServerCredentials, type Upstream } from './upstream-option.ts';

type SecretName = 'password' | 'controlPassword' | 'backendPassword';
type SecretOptions = Readonly<Record<SecretName | `${SecretName}File`, string | null>>;

/** The configured passwords. Each event loop has its own instances, which follow the files independently. */
export interface ProxySecrets {
  readonly client: Secret | null;
  readonly control: Secret | null;
  readonly backend: Secret | null;
}

interface ProtectedModeOptions {
  readonly address: NodeAddress | null;
  readonly standaloneAddress: NodeAddress | null;
  readonly replicaAddress: NodeAddress | null;
  readonly upstream: object | null;
  readonly protectedMode: boolean;
  readonly allowUnauthenticatedControl: boolean;
  readonly hasAuthenticate: boolean;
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
  };
}

/** @throws ProxyError INVALID_OPTION unless the `upstreamCredentials` callback is the only login for an upstream. */
export function checkUpstreamCredentials(
  callback: unknown,
  upstream: Upstream | null,
  secrets: ProxySecrets,
): void {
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
 * @throws ProxyError INVALID_OPTION if other machines could use the proxy without credentials.
 */
export function checkProtectedMode(options: ProtectedModeOptions, secrets: ProxySecrets): void {
  const { client, control } = secrets;
  if (options.allowUnauthenticatedControl && control !== null) {
    const text = 'allowUnauthenticatedControl: cannot be combined with a control password';
    throw new ProxyError('INVALID_OPTION', text);
  }
  if (control !== null && client?.all.some((password) => control.matches(password)) === true) {
    const text = 'control_password must differ from password, or every client is an administrator';
    throw new ProxyError('INVALID_OPTION', text);
  }
  const exposed = [options.address, options.standaloneAddress, options.replicaAddress].find(
    (address) => address !== null && !isLoopbackHost(getAddressHost(address)),
  );
  if (exposed === undefined) return;
  const fixes: string[] = [];
  if (control === null && !options.allowUnauthenticatedControl && options.upstream === null) {
    fixes.push(
      'Set control_password (UNDERMOON_CONTROL_PASSWORD), the same as on the coordinators and brokers.',
    );
  }
  if (options.protectedMode && (client?.matches('') ?? !options.hasAuthenticate)) {
    fixes.push(
      'Set password (UNDERMOON_PASSWORD) for clients, or set protected_mode to false to serve anyone.',
    );
  }
  if (fixes.length === 0) return;
  const problem = `Refusing to listen on ${exposed} without credentials (protected mode).`;
  throw new ProxyError('INVALID_OPTION', [problem, ...fixes].join(' '));
}
