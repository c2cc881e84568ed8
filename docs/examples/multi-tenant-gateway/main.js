import { randomBytes } from 'node:crypto';
import { createToken, startGateway } from './gateway.js';

const secret = randomBytes(32);
const upstream = process.env.REDIS_URL ?? 'redis://127.0.0.1:6379';
await startGateway({ address: '127.0.0.1:6380', upstream, secret });

for (const tenant of ['acme', 'globex']) {
  const token = await createToken({ sub: 'demo', tenant, role: 'writer' }, secret);
  console.log(`${tenant}:\n  REDISCLI_AUTH=${token} redis-cli -p 6380\n`);
}
