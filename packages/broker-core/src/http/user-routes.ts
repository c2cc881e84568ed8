// Routes for the ACL users of clusters. Rules are applied here, so that commands, and with them the state, the command
// log and the audit log, contain password hashes only.

import { applyRules, parseDefinition, validateUserName } from '@undermoon/acl';
import {
  clusterUserToJson,
  userRequestSchema,
  userStatusToJson,
  userUpdateSchema,
  type ProxyUserStatus,
  type StoredCluster,
  type UserUpdate,
} from '@undermoon/broker-api';
import type { ClusterName, ClusterUser, NodeAddress } from '@undermoon/cluster-meta';
import { findUser, getUsers } from '../core/operations/user-ops.ts';
import { listProxies } from '../core/placement/allocate.ts';
import type { StoreState } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import {
  json,
  parseAddressParam,
  parseBody,
  parseNameParam,
  requireCluster,
  type RouteCall,
  type RouteContext,
  type RouteDefinition,
  type RouteReply,
} from './route-definition.ts';

/** Attempts to change a user that others are changing at the same time. */
const ATTEMPTS_MAX = 16;

/** The `default` user that proxies derive from their `password`, without that password. */
const DEFAULT_USER_RULES = 'on ~* &* +@all';
/** Rules that show that the caller does not expect the current passwords to keep working. */
const DISCARDS_PASSWORDS = /^(?:reset|resetpass|nopass|off)$/i;

export const USER_ROUTES: readonly RouteDefinition[] = [
  { route: 'users', handle: listUsers },
  { route: 'user', handle: getUser },
  { route: 'setUser', body: 'json', handle: setUser },
  { route: 'deleteUser', handle: deleteUser },
  { route: 'userStatus', handle: getUserStatus },
  { route: 'relayUserRequest', body: 'json', handle: relayUserRequest },
];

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

function listUsers(context: RouteContext, call: RouteCall): RouteReply {
  const { version, users } = getUsers(requireCluster(context, call));
  return json({ version, users: users.map(clusterUserToJson) });
}

function getUser(context: RouteContext, call: RouteCall): RouteReply {
  const cluster = requireCluster(context, call);
  const name = call.params['user'] ?? '';
  const user = findUser(cluster, name);
  if (user === null)
    throw new BrokerError('USER_NOT_FOUND', `cluster ${cluster.name} has no user ${name}`);
  return json({ version: getUsers(cluster).version, user: clusterUserToJson(user) });
}

async function setUser(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const userName = checkUserName(call.params['user'] ?? '');
  const update = parseBody(call, userUpdateSchema);
  for (let attempt = 1; ; attempt++) {
    const cluster = requireCluster(context, call);
    const { name } = cluster;
    const previous = findUser(cluster, userName);
    const user = applyUpdate(userName, previous, update);
    const command = { kind: 'set-user', name, user, previous } as const;
    const { state, outcome } = await context.runner.run(command, context.origin);
    if (outcome.ok)
      return json({ version: getVersion(state, name), user: clusterUserToJson(user) });
    if (outcome.code !== 'RETRY' || attempt === ATTEMPTS_MAX) return outcome;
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

async function deleteUser({ runner, origin }: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const userName = checkUserName(call.params['user'] ?? '');
  const { state, outcome } = await runner.run({ kind: 'delete-user', name, userName }, origin);
  return outcome.ok ? json({ version: getVersion(state, name) }) : outcome;
}

async function getUserStatus(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const cluster = requireCluster(context, call);
  const { version, users } = getUsers(cluster);
  const proxies = await mapInBatches([...listProxies(cluster.chunks)], (address) =>
    fetchProxyStatus(cluster, address, context.options.proxyGateway.fetchUsersInfo),
  );
  return json(userStatusToJson({ version, userCount: users.length, proxies }));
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

async function relayUserRequest(
  { runner, origin }: RouteContext,
  call: RouteCall,
): Promise<RouteReply> {
  const address = parseAddressParam(call);
  const request = parseBody(call, userRequestSchema);
  checkUsers(request.set);
  request.remove.forEach(checkUserName);
  const { state, outcome } = await runner.run(
    { kind: 'relay-user-request', address, request },
    origin,
  );
  if (!outcome.ok) return outcome;
  // A superseded request is reported too, because the proxy needs the new users in order to retry.
  const isChanged = getVersion(state, request.cluster) > request.version;
  return json({ cluster: isChanged ? request.cluster : null });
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
