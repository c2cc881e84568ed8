import { lib } from '../../tsup.base.ts';

const entry = { index: 'src/index.ts', plugins: 'src/plugins/stock/index.ts' };

// Worker threads start with loop-worker.js.
export default lib({ entry: { ...entry, 'loop-worker': 'src/loop-worker.ts' } }, entry);
