import { createProxyServer } from '@undermoon/proxy-core';
import { errors, jwtVerify, SignJWT } from 'jose';

const AUDIENCE = 'redis-gateway';
const RULES = new Map([
  ['reader', '~* &* +@read +@connection +info +subscribe +unsubscribe'],
  ['writer', '~* &* +@all'],
]);

/** Starts a proxy that accepts a JSON Web Token as the password. */
export function startGateway({ address, upstream, secret }) {
  return createProxyServer({
    address,
    upstream,
    // Lua scripts need an ACL user on the server, which the proxy creates.
    upstreamScriptUsers: true,
    async authenticate({ password }) {
      const claims = await verifyToken(password, secret);
      const rules = RULES.get(claims?.role);
      if (rules === undefined || typeof claims.tenant !== 'string') return null;
      return {
        user: claims.sub,
        rules,
        keyPrefix: `${claims.tenant}:`,
        expiresAt: claims.exp * 1000,
      };
    },
  }).listen();
}

/** Returns the claims, or `null` if the token is forged or has expired. */
async function verifyToken(token, secret) {
  try {
    const options = { algorithms: ['HS256'], audience: AUDIENCE, requiredClaims: ['exp', 'sub'] };
    return (await jwtVerify(token, secret, options)).payload;
  } catch (error) {
    if (error instanceof errors.JOSEError) return null;
    throw error;
  }
}

/** Stands in for your identity provider. */
export function createToken(claims, secret, expiresIn = '1h') {
  return new SignJWT(claims)
    .setProtectedHeader({ alg: 'HS256' })
    .setAudience(AUDIENCE)
    .setExpirationTime(expiresIn)
    .sign(secret);
}
