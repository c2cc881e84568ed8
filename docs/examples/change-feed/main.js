import { logChanges } from './change-log.js';

const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

const url = process.env.REDIS_URL ?? 'redis://127.0.0.1:6379';
for await (const record of logChanges(url, 'changes.jsonl', stop.signal)) {
  console.log(JSON.stringify(record));
}
