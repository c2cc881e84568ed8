import {
  findExceededLimit,
  USER_LIMITS,
  type ClusterUser,
  type DocumentUsers,
  type UserRequest,
  type UserSet,
  type UsersInfo,
} from '../users.ts';
import { REDIS_SETTINGS } from './cluster-config.ts';
import {
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  described,
  EPOCH,
  ID,
  JSON_SCHEMAS,
  JsonFieldError,
  named,
  nullable,
  objectOf,
  omissible,
  readJsonText,
  scalar,
  storedObjectOf,
  type JsonCodec,
  type JsonOutcome,
} from './form.ts';

const TEXT = scalar(
  (value) => (typeof value === 'string' && value !== '' ? value : null),
  'a non-empty string',
  { type: 'string' },
);

const COUNT = scalar(
  (value) =>
    typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 ? value : null,
  'a non-negative integer',
  JSON_SCHEMAS.count,
);

/** An ACL user. */
export const USER_CODEC: JsonCodec<ClusterUser> = storedObjectOf<ClusterUser>({
  name: ['name', TEXT],
  rules: ['rules', described('As in ACL LIST, with password hashes.', TEXT)],
  maxConnections: ['max_connections', COUNT],
  maxCommandsPerSecond: ['max_commands_per_second', COUNT],
});

const USER_ARRAY = arrayOf(named('User', USER_CODEC), USER_LIMITS.usersMax);

const USERS: JsonCodec<readonly ClusterUser[]> = {
  ...USER_ARRAY,
  read: (value) => {
    const users = USER_ARRAY.read(value);
    if (new Set(users.map(({ name }) => name)).size < users.length) {
      throw new JsonFieldError(value, 'a list of users with distinct names');
    }
    const excess = findExceededLimit(users);
    if (excess !== null) throw new JsonFieldError(value, `within the limits: ${excess}`);
    return users;
  },
};

export const USER_SET: JsonCodec<UserSet> = storedObjectOf<UserSet>({
  version: ['version', COUNT],
  requestIds: ['request_ids', arrayOf(ID, USER_LIMITS.requestIdsMax)],
  users: ['users', USERS],
});

/** The `users` member of a document. An error names the path of the invalid field, never its value. */
export const DOCUMENT_USERS_CODEC: JsonCodec<DocumentUsers> = omissible(
  named<UserSet | 'redacted'>('UserSet', {
    read: (value) => (value === 'redacted' ? value : USER_SET.read(value)),
    write: (users) => (users === 'redacted' ? users : USER_SET.write(users)),
    jsonSchema: {
      description: 'Omitted until a user is set. `redacted` for callers without the admin role.',
      anyOf: [USER_SET.jsonSchema, { type: 'string', const: 'redacted' }],
    },
  }),
);

/** A proxy's request to change users. */
export const USER_REQUEST_CODEC: JsonCodec<UserRequest> = named(
  'UserRequest',
  storedObjectOf<UserRequest>({
    id: ['id', ID],
    cluster: ['cluster_name', CLUSTER_NAME],
    version: ['version', COUNT],
    expiresAt: ['expires_at', described('Unix seconds.', COUNT)],
    set: ['set', USERS],
    remove: ['remove', arrayOf(TEXT, USER_LIMITS.usersMax)],
    redis: ['redis', omissible(REDIS_SETTINGS)],
  }),
);

const USERS_INFO = objectOf<UsersInfo>({
  cluster: ['cluster_name', nullable(CLUSTER_NAME)],
  epoch: ['epoch', EPOCH],
  version: ['version', COUNT],
  hasControlPassword: ['has_control_password', BOOLEAN],
});

/** Encodes the USERS section of SETCLUSTER, and the reply to `UMCTL GETUSERS`. */
export function encodeUserSet(users: UserSet): string {
  return JSON.stringify(USER_SET.write(users));
}

/** Reverses `encodeUserSet`. */
export function parseUserSet(text: string): JsonOutcome<UserSet> {
  return readJsonText(USER_SET, text);
}

/** Encodes the reply to `UMCTL INFOUSERS`, which is JSON in a bulk string. */
export function encodeUsersInfo(info: UsersInfo): string {
  return JSON.stringify(USERS_INFO.write(info));
}

/** Parses the reply to `UMCTL INFOUSERS`. */
export function parseUsersInfo(text: string): JsonOutcome<UsersInfo> {
  return readJsonText(USERS_INFO, text);
}
