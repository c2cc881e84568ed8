import type { ClusterName } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { clusterNameSchema, countSchema } from './primitives.ts';
import { orNull, toWire, wireObject } from './wire-names.ts';

/** The roles of tokens. Each includes the rights of those before it. */
export const TOKEN_ROLES = ['read', 'operate', 'admin'] as const;

/**
 * - `read`: status, metrics and the audit log, without secrets.
 * - `operate`: also scaling, migrations, drain, failover and cluster configuration.
 * - `admin`: everything.
 */
export type TokenRole = (typeof TOKEN_ROLES)[number];

/** The rights of a token. */
export interface TokenGrant {
  readonly role: TokenRole;
  /** The clusters that the token is limited to, or `null` for no limit. They need not exist. */
  readonly clusters: readonly ClusterName[] | null;
}

/** A token without its secret. */
export interface TokenInfo extends TokenGrant {
  readonly name: string;
  /** Unix seconds. */
  readonly createdAt: number;
}

/** The stored form of a token. */
export interface StoredToken extends TokenInfo {
  /** The SHA-256 hash of the secret, in hexadecimal. The secret is random, so it needs no salt. */
  readonly hash: string;
}

/** Returns `text` if it is a valid token name, otherwise `null`. */
export function parseTokenName(text: string): string | null {
  return TOKEN_NAME.test(text) ? text : null;
}

/** The syntax of token names, for error messages. */
export const TOKEN_NAME_RULE =
  'expected 1 to 64 letters, digits or . _ @ -, starting with a letter or digit but not with umt_';

// Secrets start with `umt_`. One that is passed in place of its name must not end up in the audit log.
const TOKEN_NAME = /^(?!umt_)[A-Za-z0-9][\w.@-]{0,63}$/;
const CLUSTERS_MAX = 100;

/** Parses the name of a token. */
export const tokenNameSchema: z.ZodType<string> = z.string().regex(TOKEN_NAME, TOKEN_NAME_RULE);

const grantShape = {
  role: z.enum(TOKEN_ROLES),
  clusters: orNull(z.nullable(z.array(clusterNameSchema).min(1).max(CLUSTERS_MAX))),
};
const infoShape = { name: tokenNameSchema, ...grantShape, created_at: countSchema };

/** Parses `{"role": "read", "clusters": ["demo"]}`. A misspelled field is an error, as it could widen the grant. */
export const tokenGrantSchema: z.ZodType<TokenGrant> = z.strictObject(grantShape);

/** Parses the response to a token's creation, `{"token": "<secret>"}`. */
export const createdTokenSchema: z.ZodType<{ readonly token: string }> = z.object({
  token: z.string(),
});

/** Parses `{"tokens": [...]}`. */
export const tokensSchema: z.ZodType<{ readonly tokens: readonly TokenInfo[] }> = z.object({
  tokens: z.array(wireObject(infoShape)),
});

/** Parses a token in a dump. */
export const storedTokenSchema: z.ZodType<StoredToken> = wireObject({
  ...infoShape,
  hash: z.string().regex(/^[0-9a-f]{64}$/),
});

/** Converts a token to its JSON form, without its hash. */
export function tokenInfoToJson({ name, role, clusters, createdAt }: TokenInfo): object {
  return toWire({ name, role, clusters, createdAt });
}

/** Converts a token to its form in a dump. */
export function storedTokenToJson(token: StoredToken): unknown {
  return { ...tokenInfoToJson(token), hash: token.hash };
}
