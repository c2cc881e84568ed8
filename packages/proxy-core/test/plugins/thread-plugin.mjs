import { threadId } from 'node:worker_threads';

// oxlint-disable-next-line import/no-default-export -- The proxy loads the default export.
export default [
  { name: 'deny', match: ['del'], onCommand: () => ({ error: 'DENIED' }) },
  { name: 'label', match: ['incr'], onReply: (reply) => ({ reply: `reply ${reply}` }) },
  { name: 'thread', commands: { 'test.thread': { arity: 1, run: () => threadId } } },
];
