// Tokens do not change any epoch, because no proxy or coordinator has to learn about them.
import type { StoredToken } from '@undermoon/broker-api';
import { done, rejected, type StoreStep } from '../state/command.ts';
import { withKey, type StoreState } from '../state/model.ts';

const TOKENS_MAX = 1000;

export function createToken(state: StoreState, token: StoredToken): StoreStep {
  const { name: tokenName } = token;
  if (state.tokens.has(tokenName)) {
    const message = `token ${tokenName} already exists; revoke it or choose another name`;
    return rejected(state, 'TOKEN_EXISTS', message);
  }
  if (state.tokens.size >= TOKENS_MAX) {
    const message = `the limit of ${TOKENS_MAX} tokens has been reached; revoke unused ones`;
    return rejected(state, 'INVALID_REQUEST', message);
  }
  const tokens = withKey(state.tokens, tokenName, token);
  return done({ ...state, tokens }, [{ kind: 'token-created', tokenName }]);
}

export function revokeToken(state: StoreState, tokenName: string): StoreStep {
  if (!state.tokens.has(tokenName)) {
    return rejected(state, 'TOKEN_NOT_FOUND', `there is no token named ${tokenName}`);
  }
  const tokens = withKey(state.tokens, tokenName, null);
  return done({ ...state, tokens }, [{ kind: 'token-revoked', tokenName }]);
}
