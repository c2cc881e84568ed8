// Routes for the ACL users of clusters. Rules are applied here, so that commands, and with them the state and the audit
// log, contain password hashes only.
import { applyRules, parseDefinition } from '@undermoon/acl';
import { validateUserName } from '@undermoon/acl/internal';
import type { ProxyUserStatus, StoredCluster, UserUpdate } from '@undermoon/broker-api';
import type { ClusterName, ClusterUser, NodeAddress } from '@undermoon/cluster-meta';
import { ok } from '@undermoon/runtime';
import { findUser, getUsers } from '../core/operations/user-ops.ts';
import type { StoreState } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { requireCluster, type RouteHandlers } from './route-definition.ts';

/** Attempts to change a user that others are changing at the same time. */
const ATTEMPTS_MAX = 16;

/** The `default` user that proxies derive from their `password`, without that password. */
const DEFAULT_USER_RULES = 'on ~* &* +@all';

/** Rules that show that the caller does not expect the current passwords to keep working. */
const DISCARDS_PASSWORDS = /^(?:reset|resetpass|nopass|off)$/i;

/** Handlers for the ACL users of clusters. */
export const USER_HANDLERS: RouteHandlers<'users'> = {
  users: (context, { params }) => ok(getUsers(requireCluster(context, params.name))),

  user(context, { params }) {
    const cluster = requireCluster(context, params.name);
    const name = params.user;
    const user = findUser(cluster, name);
    if (user === null)
      throw new BrokerError('USER_NOT_FOUND', `cluster ${cluster.name} has no user ${name}`);
    return ok({ version: getUsers(cluster).version, user });
  },

  async setUser(context, { params, body: update }) {
    const userName = checkUserName(params.user);
    for (let attempt = 1; ; attempt++) {
      const cluster = requireCluster(context, params.name);
      const { name } = cluster;
      const previous = findUser(cluster, userName);
      const user = applyUpdate(userName, previous, update);
      const command = { kind: 'set-user', name, user, previous } as const;
      const { state, outcome } = await context.runner.run(command, context.origin);
      if (outcome.ok) return ok({ version: getVersion(state, name), user });
      if (outcome.code !== 'RETRY' || attempt === ATTEMPTS_MAX) return outcome;
    }
  },

  async deleteUser({ runner, origin }, { params: { name, user } }) {
    const userName = checkUserName(user);
    const { state, outcome } = await runner.run({ kind: 'delete-user', name, userName }, origin);
    return outcome.ok ? ok({ version: getVersion(state, name) }) : outcome;
  },

  async userStatus(context, { params }) {
    const cluster = requireCluster(context, params.name);
    const { version, users } = getUsers(cluster);
    const proxies = await mapInBatches(cluster.proxies, (address) =>
      fetchProxyStatus(cluster, address, context.options.proxyGateway.fetchUsersInfo),
    );
    return ok({ version, userCount: users.length, proxies });
  },

  async relayUserRequest({ runner, origin, options }, { params: { address }, body: request }) {
    checkUsers(request.set);
    request.remove.forEach(checkUserName);
    const { state, outcome } = await runner.run(
      { kind: 'relay-user-request', address, request },
      origin,
    );
    if (!outcome.ok) return outcome;
    // A superseded request is reported too, because the proxy needs the new users in order to retry.
    const version = getVersion(state, request.cluster);
    const isChanged = version > request.version;
    // A proxy withdraws its request long before it expires.
    if (version === request.version)
      options.logger.warn(
        { proxy: address },
        "ignored an expired CONFIG SET or ACL change; check that the proxy's clock agrees with the broker's",
      );
    return ok({ cluster: isChanged ? request.cluster : null });
  },
};

/** Throws INVALID_USER unless every user has a valid name and valid rules without a plaintext password. */
export function checkUsers(users: readonly ClusterUser[]): void {
  for (const { name, rules } of users) {
    checkUserName(name);
    const parsed = parseDefinition(rules);
    if (parsed.ok && !/(?:^| )[<>]/.test(rules)) continue;
    const reason = parsed.ok ? 'passwords must be given as hashes' : parsed.message;
    throw new BrokerError('INVALID_USER', `user ${name}: ${reason}`, { field: 'rules' });
  }
}

function applyUpdate(name: string, previous: ClusterUser | null, update: UserUpdate): ClusterUser {
  const isFirstDefault = name === 'default' && previous === null;
  if (isFirstDefault && !update.rules.some((rule) => DISCARDS_PASSWORDS.test(rule))) {
    const message =
      "cannot change the default user without locking out its clients: its password comes from the proxies' configuration, " +
      'which the broker does not know. Give the rule "resetpass" and every password that must keep working, or "nopass" ' +
      'or "off". Or run ACL SETUSER at a proxy, which keeps the current password';
    throw new BrokerError('DEFAULT_PASSWORD_UNKNOWN', message, { field: 'rules' });
  }
  const rules = applyRules(
    isFirstDefault ? DEFAULT_USER_RULES : (previous?.rules ?? null),
    update.rules,
  );
  if (!rules.ok) throw new BrokerError('INVALID_USER', rules.message, { field: 'rules' });
  return {
    name,
    rules: rules.value,
    maxConnections: update.maxConnections ?? previous?.maxConnections ?? 0,
    maxCommandsPerSecond: update.maxCommandsPerSecond ?? previous?.maxCommandsPerSecond ?? 0,
  };
}

async function fetchProxyStatus(
  cluster: StoredCluster,
  address: NodeAddress,
  fetchInfo: ProxyGateway['fetchUsersInfo'],
): Promise<ProxyUserStatus> {
  const info = await fetchInfo(address);
  if (info === null || typeof info === 'string') {
    return { address, state: info ?? 'unreachable', hasControlPassword: null };
  }
  const isCurrent = info.cluster === cluster.name && info.version >= getUsers(cluster).version;
  return {
    address,
    state: isCurrent ? 'current' : 'behind',
    hasControlPassword: info.hasControlPassword,
  };
}

function checkUserName(name: string): string {
  const reason = validateUserName(name);
  if (reason !== null) throw new BrokerError('INVALID_USER', reason, { field: 'user' });
  return name;
}

function getVersion(state: StoreState, name: ClusterName): number {
  const cluster = state.clusters.get(name);
  return cluster === undefined ? 0 : getUsers(cluster).version;
}
