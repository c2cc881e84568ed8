// Entry point of the proxy's worker threads. See threads/loop-thread.ts.
import { parentPort, workerData } from 'node:worker_threads';
import { isLoopBoot } from './threads/loop-messages.ts';
import { serveInThread } from './threads/serve-in-thread.ts';

const boot: unknown = workerData;
if (parentPort === null || !isLoopBoot(boot)) {
  throw new Error('this module must run in a worker thread started by the proxy');
}
await serveInThread(parentPort, boot);
