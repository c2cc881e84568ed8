import { threadId } from 'node:worker_threads';

let count;

// oxlint-disable-next-line import/no-default-export -- The proxy loads the default export.
export default [
  { name: 'deny', match: ['del'], onCommand: () => ({ error: 'DENIED' }) },
  { name: 'label', match: ['incr'], onReply: (reply) => ({ reply: `reply ${reply}` }) },
  { name: 'thread', commands: { 'test.thread': { arity: 1, run: () => threadId } } },
  {
    name: 'billing',
    match: ['incr'],
    timeoutMs: 60_000,
    setup: () => (count = 0),
    intercept: (command, next) => next().finally(() => count++),
    close: ({ call, thread }) =>
      Promise.all([call('INCRBY', 'billed', count), call('RPUSH', 'threads', thread)]),
  },
];
