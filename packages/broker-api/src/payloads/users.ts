import {
  parseDocumentUsersJson,
  parseUserRequestJson,
  type ClusterName,
  type ClusterUser,
  type DocumentUsers,
  type NodeAddress,
  type UserRequest,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser } from './parse-payload.ts';
import { clusterNameSchema, countSchema, nodeAddressSchema } from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';
import { documentUsersShape, userRequestShape } from './wire-shapes.ts';

/** The stored ACL users of a cluster, sorted by name. `default` is among them only if it has been set. */
export interface UserList {
  /** Increases with every change. */
  readonly version: number;
  readonly users: readonly ClusterUser[];
}

/** One stored ACL user, and the version of its cluster's users. */
export interface UserPayload {
  readonly version: number;
  readonly user: ClusterUser;
}

/** Creates or changes an ACL user. */
export interface UserUpdate {
  /**
   * Rules of `ACL SETUSER`, one per element, which apply on top of the user's current ones. Start with `reset` to
   * replace them. Prefer `#<sha256>` to `>password`, so that the password is not sent.
   */
  readonly rules: readonly string[];
  /** Per proxy; 0 means no limit. Default: the current limit, or 0 for a new user. */
  readonly maxConnections?: number | undefined;
  /** Per proxy; 0 means no limit. Default: the current limit, or 0 for a new user. */
  readonly maxCommandsPerSecond?: number | undefined;
}

/** Shows which proxies enforce the users of a cluster. It contains no names or hashes. */
export interface UserStatus {
  readonly version: number;
  readonly userCount: number;
  readonly proxies: readonly ProxyUserStatus[];
}

/** The users of one proxy, compared with the broker's. */
export interface ProxyUserStatus {
  readonly address: NodeAddress;
  /** A proxy of undermoon 0.6.2 is `unsupported`. With one that is `rejecting`, the broker's login or TLS handshake fails. */
  readonly state: 'current' | 'behind' | 'unsupported' | 'rejecting' | 'unreachable';
  /** `null` if the proxy did not report it. */
  readonly hasControlPassword: boolean | null;
}

const RULES_MAX = 10_000;

/** Parses a `ClusterUser`. */
export const clusterUserSchema: z.ZodType<ClusterUser> = wireObject({
  name: z.string(),
  rules: z.string(),
  max_connections: countSchema,
  max_commands_per_second: countSchema,
});

/** Parses a `UserList`. */
export const userListSchema: z.ZodType<UserList> = z.object({
  version: countSchema,
  users: z.array(clusterUserSchema),
});

/** Parses a `UserPayload`. */
export const userPayloadSchema: z.ZodType<UserPayload> = z.object({
  version: countSchema,
  user: clusterUserSchema,
});

/** Parses the response to a deletion. */
export const userVersionSchema: z.ZodType<{ readonly version: number }> = z.object({
  version: countSchema,
});

/** Parses a `UserUpdate`. The rules themselves are not validated. */
export const userUpdateSchema: z.ZodType<UserUpdate> = wireObject({
  rules: z.array(z.string()).max(RULES_MAX),
  max_connections: countSchema.optional(),
  max_commands_per_second: countSchema.optional(),
});

/** Parses a `UserStatus`. */
export const userStatusSchema: z.ZodType<UserStatus> = wireObject({
  version: countSchema,
  user_count: countSchema,
  proxies: z.array(
    wireObject({
      address: nodeAddressSchema,
      state: z.enum(['current', 'behind', 'unsupported', 'rejecting', 'unreachable']),
      has_control_password: z.nullable(z.boolean()),
    }),
  ),
});

/** Parses the `users` member of a document. */
export const documentUsersSchema: z.ZodType<DocumentUsers> = fromDocumentParser(
  parseDocumentUsersJson,
  documentUsersShape,
);

/** Parses a proxy's request to change users. */
export const userRequestSchema: z.ZodType<UserRequest> = fromDocumentParser(
  parseUserRequestJson,
  userRequestShape,
);

/** Parses the response to a proxy's request: the cluster if its users are now newer than the request's, or `null`. */
export const userRequestResultSchema: z.ZodType<{ readonly cluster: ClusterName | null }> =
  z.object({
    cluster: z.nullable(clusterNameSchema),
  });

/** Converts a `ClusterUser` to its JSON form. */
export const clusterUserToJson: (user: ClusterUser) => unknown = toWire;

/** Converts a `UserStatus` to its JSON form. */
export function userStatusToJson(status: UserStatus): unknown {
  return toWire({ ...status, proxies: status.proxies.map(toWire) });
}
