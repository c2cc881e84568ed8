import { z } from 'zod';
import { listOf, orNull, typed } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema } from '../payloads/primitives.ts';
import { wireObject, type RequestValue } from '../payloads/wire-object.ts';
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

/** The rights of a token to create. By default it is not limited to clusters. */
export interface NewToken extends RequestValue<typeof tokenGrantSchema> {}

const tokenInfoSchema = wireObject({
  name: z.string().regex(TOKEN_NAME, TOKEN_NAME_RULE),
  ...grantFields,
  /** Unix seconds. */
  createdAt: countSchema,
});

/** A token without its secret. */
export interface TokenInfo extends z.output<typeof tokenInfoSchema> {}

export const storedTokenSchema = wireObject({
  ...tokenInfoSchema.fields,
  /** The SHA-256 hash of the secret, in hexadecimal. The secret is random, so it needs no salt. */
  hash: z.string().regex(/^[0-9a-f]{64}$/),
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
    body: tokenGrantSchema,
    response: wireObject({ token: z.string() }),
    codes: ['TOKEN_EXISTS'],
  },
  revokeToken: {
    method: 'DELETE',
    path: '/api/v3/tokens/:tokenName',
    role: 'admin',
    summary: 'Revokes a token and ends its watches.',
    codes: ['TOKEN_NOT_FOUND'],
  },
});
