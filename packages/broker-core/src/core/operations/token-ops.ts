// Tokens do not change any epoch, because no proxy or coordinator has to learn about them.
import type { StoredToken } from '@undermoon/broker-api';
import { done, rejected, type StoreStep } from '../state/command.ts';
import { withKey, type StoreState } from '../state/model.ts';

const TOKENS_MAX = 1000;

export function isExpired({ expiresAt }: StoredToken, nowSeconds: number): boolean {
  return expiresAt !== undefined && nowSeconds >= expiresAt;
}

/** Adds a token and drops the expired ones, which frees their names. */
export function createToken(state: StoreState, token: StoredToken): StoreStep {
  const { name: tokenName } = token;
  const tokens = new Map([...state.tokens].filter(([, each]) => !isExpired(each, token.createdAt)));
  if (tokens.has(tokenName)) {
    const message = `token ${tokenName} already exists; revoke it or choose another name`;
    return rejected(state, 'TOKEN_EXISTS', message);
  }
  if (tokens.size >= TOKENS_MAX) {
    const message = `the limit of ${TOKENS_MAX} tokens has been reached; revoke unused ones`;
    return rejected(state, 'INVALID_REQUEST', message);
  }
  tokens.set(tokenName, token);
  return done({ ...state, tokens }, [{ kind: 'token-created', tokenName }]);
}

export function revokeToken(state: StoreState, tokenName: string): StoreStep {
  if (!state.tokens.has(tokenName)) {
    return rejected(state, 'TOKEN_NOT_FOUND', `there is no token named ${tokenName}`);
  }
  const tokens = withKey(state.tokens, tokenName, null);
  return done({ ...state, tokens }, [{ kind: 'token-revoked', tokenName }]);
}
