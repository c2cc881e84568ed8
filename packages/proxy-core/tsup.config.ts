import { lib } from '../../tsup.base.ts';

const entry = { index: 'src/index.ts', plugins: 'src/plugins/policies/index.ts' };

// Worker threads start with loop-worker.js.
export default lib({ entry: { ...entry, 'loop-worker': 'src/loop-worker.ts' } }, entry);
