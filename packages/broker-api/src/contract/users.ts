import { USER_CODEC, USER_REQUEST_CODEC } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { fromJsonCodec, listOf } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { CLUSTER_CODES } from './clusters.ts';
import { defineRoutes } from './route.ts';

const RULES_MAX = 10_000;

const userSchema = fromJsonCodec(USER_CODEC);

const userListSchema = wireObject({
  /** Increases with every change. */
  version: countSchema,
  users: z.array(userSchema),
});

/** The stored ACL users of a cluster, sorted by name. `default` is among them only if it has been set. */
export interface UserList extends z.output<typeof userListSchema> {}

const userPayloadSchema = wireObject({
  version: countSchema,
  user: userSchema,
});

/** One stored ACL user, and the version of its cluster's users. */
export interface UserPayload extends z.output<typeof userPayloadSchema> {}

const userUpdateSchema = wireObject({
  /**
   * Rules of `ACL SETUSER`, one per element, which apply on top of the user's current ones. Start with `reset` to
   * replace them. Prefer `#<sha256>` to `>password`, so that the password is not sent.
   */
  rules: z.array(z.string()).max(RULES_MAX),
  /** Per proxy; 0 means no limit. Default: the current limit, or 0 for a new user. */
  maxConnections: countSchema.optional(),
  /** Per proxy; 0 means no limit. Default: the current limit, or 0 for a new user. */
  maxCommandsPerSecond: countSchema.optional(),
});

/** Creates or changes an ACL user. */
export interface UserUpdate extends z.output<typeof userUpdateSchema> {}

const proxyUserStatusSchema = wireObject({
  address: nodeAddressSchema,
  /** A proxy of undermoon 0.6.2 is `unsupported`. With one that is `rejecting`, the broker's login or TLS handshake fails. */
  state: z.enum(['current', 'behind', 'unsupported', 'rejecting', 'unreachable']),
  /** `null` if the proxy did not report it. */
  hasControlPassword: z.boolean().nullable(),
});

/** The users of one proxy, compared with the broker's. */
export interface ProxyUserStatus extends z.output<typeof proxyUserStatusSchema> {}

const userStatusSchema = wireObject({
  version: countSchema,
  userCount: countSchema,
  proxies: listOf<ProxyUserStatus>(proxyUserStatusSchema),
});

/** Shows which proxies enforce the users of a cluster. It contains no names or hashes. */
export interface UserStatus extends z.output<typeof userStatusSchema> {}

/** Routes that manage the ACL users of clusters. */
export const USER_ROUTES = defineRoutes('users', {
  users: {
    method: 'GET',
    path: '/api/v3/clusters/users/:name',
    role: 'backup',
    reveals: 'users',
    scope: 'cluster',
    summary: 'Lists the ACL users of a cluster, with their password hashes.',
    lookup: 'name',
    response: userListSchema,
    codes: ['CLUSTER_NOT_FOUND'],
  },
  user: {
    method: 'GET',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    reveals: 'users',
    scope: 'cluster',
    summary: 'Returns one ACL user.',
    lookup: 'name',
    response: userPayloadSchema,
    codes: ['CLUSTER_NOT_FOUND', 'USER_NOT_FOUND'],
  },
  setUser: {
    method: 'PUT',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    scope: 'cluster',
    summary:
      'Creates or changes an ACL user. The rules apply on top of its current ones, as in ACL SETUSER.',
    lookup: 'name',
    body: userUpdateSchema,
    response: userPayloadSchema,
    codes: ['CLUSTER_NOT_FOUND', 'INVALID_USER', 'USER_LIMIT_EXCEEDED', 'DEFAULT_PASSWORD_UNKNOWN'],
  },
  deleteUser: {
    method: 'DELETE',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    scope: 'cluster',
    summary:
      "Deletes an ACL user. Deleting `default` returns it to the proxies' password and all permissions.",
    response: wireObject({ version: countSchema }),
    codes: [...CLUSTER_CODES, 'INVALID_USER', 'USER_NOT_FOUND'],
  },
  userStatus: {
    method: 'GET',
    path: '/api/v3/clusters/user_status/:name',
    role: 'read',
    scope: 'cluster',
    summary:
      'Queries the proxies of a cluster and reports which of them enforce its current users.',
    lookup: 'name',
    response: userStatusSchema,
    codes: ['CLUSTER_NOT_FOUND'],
  },
  relayUserRequest: {
    method: 'POST',
    path: '/api/v3/proxies/user_requests/:address',
    role: 'admin',
    summary:
      "Applies a proxy's change to the users of its own cluster. An outdated or expired request is ignored.",
    body: fromJsonCodec(USER_REQUEST_CODEC),
    response: wireObject({
      /** The cluster if its users are now newer than the request's, or `null`. */
      cluster: clusterNameSchema.nullable(),
    }),
    codes: ['PROXY_NOT_FOUND', 'INVALID_USER', 'USER_LIMIT_EXCEEDED'],
  },
});
