import { applyRules } from '@undermoon/acl';
import { hashPassword, validateUserName } from '@undermoon/acl/internal';
import type { ClusterUser } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { findKeyProblem, readSecretLines, type SecretValues } from '../objects/secrets.ts';
import type { Undermoon, UserSpec } from '../resource.ts';

/** A user as the broker should store it, and the `ACL SETUSER` rules that replace any earlier definition with it. */
interface DesiredUser extends ClusterUser {
  readonly args: readonly string[];
}

/** The changes that bring a cluster's ACL users in line with `spec.users`. */
interface UserPlan {
  readonly updates: readonly DesiredUser[];
  readonly deletions: readonly string[];
  /** The new value of `status.users`: the users that the operator may change and delete. */
  readonly managed: readonly string[];
  /** One message for each user that is invalid, and therefore left as it is. */
  readonly problems: readonly string[];
  /** True if the broker already has exactly the valid users of the spec. */
  readonly isSettled: boolean;
}

/** Rules that add or remove a password, or turn authentication off. */
const PASSWORD_RULE = /^(?:[<>#!]|nopass$)/i;

/** Returns the users that an earlier pass recorded in the status. */
export const listManagedUsers = ({ status }: Undermoon): readonly string[] =>
  z.array(z.string()).catch([]).parse(status['users']);

/**
 * Compares `spec.users` with the users that the broker has. Other users are left alone, unless the status says that
 * they were once in the spec. A name is recorded before its user is created and until its user is gone, so that an
 * operator that stops between the two steps never leaves a user behind.
 */
export function planUsers(
  resource: Undermoon,
  secrets: SecretValues,
  existing: readonly ClusterUser[],
): UserPlan {
  const recorded = listManagedUsers(resource);
  const names = resource.spec.users.map(({ name }) => name);
  const problems: string[] = [];
  const outdated: DesiredUser[] = [];
  for (const spec of resource.spec.users) {
    const user = buildUser(spec, secrets);
    if (typeof user === 'string') problems.push(`user ${spec.name}: ${user}`);
    else if (!existing.some((other) => isSameUser(user, other))) outdated.push(user);
  }
  const deletions = recorded.filter(
    (name) => !names.includes(name) && existing.some((user) => user.name === name),
  );
  return {
    updates: outdated.filter(({ name }) => recorded.includes(name)),
    deletions,
    managed: [...names, ...deletions],
    problems,
    isSettled: outdated.length === 0 && deletions.length === 0,
  };
}

/** Returns the user, or the reason why it is invalid. */
function buildUser(spec: UserSpec, secrets: SecretValues): DesiredUser | string {
  const { name, passwordSecret, maxConnections, maxCommandsPerSecond } = spec;
  const rules = spec.rules.split(/\s+/).filter((rule) => rule !== '');
  if (rules.some((rule) => PASSWORD_RULE.test(rule))) {
    return 'rules cannot contain passwords or nopass; use passwordSecret';
  }
  const problem = validateUserName(name) ?? findKeyProblem(secrets, passwordSecret);
  if (problem !== null) return problem;
  const hashes = readSecretLines(secrets, passwordSecret).map((line) => `#${hashPassword(line)}`);
  const args = ['reset', 'on', ...rules, ...hashes];
  const definition = applyRules(null, args);
  if (!definition.ok) return definition.message;
  return { name, rules: definition.value, args, maxConnections, maxCommandsPerSecond };
}

const isSameUser = (a: ClusterUser, b: ClusterUser): boolean =>
  a.name === b.name &&
  a.rules === b.rules &&
  a.maxConnections === b.maxConnections &&
  a.maxCommandsPerSecond === b.maxCommandsPerSecond;
