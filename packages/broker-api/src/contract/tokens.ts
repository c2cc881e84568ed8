import * as z from 'zod';
import { listOf, orNull, typed } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema } from '../payloads/primitives.ts';
import { storedObject, wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { defineRoutes, TOKEN_ROLES, type TokenRole } from './route.ts';

/** Returns `text` if it is a valid token name, otherwise `null`. */
export function parseTokenName(text: string): string | null {
  return TOKEN_NAME.test(text) ? text : null;
}

/** The syntax of token names, for error messages. */
export const TOKEN_NAME_RULE =
  'expected 1 to 64 letters, digits or . _ @ -, starting with a letter or digit but not with umt_';

// Secrets start with `umt_`. One that is passed in place of its name must not end up in the audit log.
export const TOKEN_NAME = /^(?!umt_)[A-Za-z0-9][\w.@-]{0,63}$/;

const CLUSTERS_MAX = 100;
const PAYLOAD_BYTES_MAX = 16 * 1024;
/** The end of the year 9999, which also rejects a time in milliseconds. */
const EXPIRES_AT_MAX = 253_402_300_799;

const grantFields = {
  role: typed<TokenRole>(z.enum(TOKEN_ROLES)),
  /** The clusters that the token is limited to, or `null` for no limit. They need not exist. */
  clusters: orNull(z.array(clusterNameSchema).min(1).max(CLUSTERS_MAX).nullable()),
};

/**
 * A misspelled field is an error, as it could widen the grant.
 * @internal
 */
export const tokenGrantSchema = wireObject(grantFields, {}, z.strictObject);

/** The rights of a token. */
export interface TokenGrant extends z.output<typeof tokenGrantSchema> {}

const tokenFields = {
  ...grantFields,
  role: typed<TokenRole>(z.enum([...TOKEN_ROLES, 'join'])),
  /** The token is refused from this time on, in Unix seconds by the broker's clock. Absent if it never expires. */
  expiresAt: z.int().min(0).max(EXPIRES_AT_MAX).optional(),
};

const hashSchema = z.string().regex(/^[0-9a-f]{64}$/);
const payloadSchema = z
  .string()
  .refine((text) => Buffer.byteLength(text) <= PAYLOAD_BYTES_MAX, 'expected at most 16 KiB');

const newTokenSchema = wireObject(
  {
    ...tokenFields,
    /** For the role `join`: the hexadecimal SHA-256 hash of the secret, which is `umt_` and 32 random bytes in base64url. */
    hash: hashSchema.optional(),
    /** For the role `join`: what `joinPayload` returns, at most 16 KiB. It is stored as given, so encrypt any secrets. */
    payload: payloadSchema.optional(),
  },
  {},
  z.strictObject,
);

/** A token to create. By default it is not limited to clusters and never expires. */
export interface NewToken extends RequestValue<typeof newTokenSchema> {}

const tokenInfoSchema = wireObject({
  name: z.string().regex(TOKEN_NAME, TOKEN_NAME_RULE),
  ...tokenFields,
  /** Unix seconds. */
  createdAt: countSchema,
});

/** A token without its secret. */
export interface TokenInfo extends z.output<typeof tokenInfoSchema> {}

export const storedTokenSchema = storedObject({
  ...tokenInfoSchema.fields,
  /** The SHA-256 hash of the secret, in hexadecimal. The secret is random, so it needs no salt. */
  hash: hashSchema,
  /** Present only for the role `join`. */
  payload: payloadSchema.optional(),
});

/** The stored form of a token. */
export interface StoredToken extends z.output<typeof storedTokenSchema> {}

/** Routes that manage API tokens. */
export const TOKEN_ROUTES = defineRoutes('broker', {
  tokens: {
    method: 'GET',
    path: '/api/v3/tokens',
    role: 'admin',
    summary: 'Lists the tokens, without their secrets.',
    response: wireObject({ tokens: listOf<TokenInfo>(tokenInfoSchema) }),
  },
  createToken: {
    method: 'POST',
    path: '/api/v3/tokens/:tokenName',
    role: 'admin',
    summary: 'Creates a token and returns its secret, which cannot be retrieved later.',
    body: newTokenSchema,
    response: wireObject({ token: z.string() }),
    codes: ['TOKEN_EXISTS'],
  },
  // A POST is forwarded to the leader, whose audit log has the other token operations.
  joinPayload: {
    method: 'POST',
    path: '/api/v3/join',
    role: 'join',
    summary: "Returns the payload of the caller's join token, and the time in Unix milliseconds.",
    response: wireObject({ payload: z.string(), time: countSchema }),
  },
  revokeToken: {
    method: 'DELETE',
    path: '/api/v3/tokens/:tokenName',
    role: 'admin',
    summary: 'Revokes a token and ends its watches.',
    codes: ['TOKEN_NOT_FOUND'],
  },
});
