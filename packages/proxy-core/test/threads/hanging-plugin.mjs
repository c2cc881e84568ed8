import { isMainThread } from 'node:worker_threads';

const hang = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);

export default {
  name: 'hanging',
  commands: { 'test.hang': { arity: 1, run: () => (isMainThread ? 'main' : hang()) } },
};
