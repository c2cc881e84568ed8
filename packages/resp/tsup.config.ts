import { lib } from '../../tsup.base.ts';

export default lib({ entry: ['src/index.ts', 'src/node/index.ts', 'src/internal.ts'] });
