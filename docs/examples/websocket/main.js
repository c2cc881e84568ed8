import { randomUUID } from 'node:crypto';
import { startGateway } from './gateway.js';

// Replace this with your application's session store.
const token = randomUUID();
const sessions = new Map([[token, 'alice']]);

const gateway = await startGateway({
  port: 8080,
  upstream: process.env.REDIS_URL ?? 'redis://127.0.0.1:6379',
  origin: process.env.ORIGIN ?? 'http://127.0.0.1:3000',
  findUser: (session) => sessions.get(session),
});
console.log(`Listening on ${gateway.url}. Cookie: session=${token}`);
process.once('SIGINT', () => gateway.close());
