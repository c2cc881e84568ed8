import { isMainThread } from 'node:worker_threads';

const hang = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);

// oxlint-disable-next-line import/no-default-export -- a plugin module is loaded by its default export
export default {
  name: 'hanging',
  commands: { 'test.hang': { arity: 1, run: () => (isMainThread ? 'main' : hang()) } },
};
