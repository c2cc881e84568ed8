import { createApp } from './app.js';

const { UNDERMOON_TOKEN: token, WEBHOOK_URL: webhookUrl, PORT = '8080' } = process.env;
if (!token || !webhookUrl) throw new Error('Set UNDERMOON_TOKEN and WEBHOOK_URL');

// The broker logs errors in the field `error`, which pino does not serialize by default.
const logger = { serializers: { error: String } };
const app = await createApp({ file: 'broker.db', token, webhookUrl, logger });
await app.listen({ host: '127.0.0.1', port: Number(PORT) });
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => app.close());
