import { lib } from '../../tsup.base.ts';
import { buildWeb } from './web/build.ts';

export default lib({
  onSuccess: async () => {
    await buildWeb('dist/web');
    await buildWeb('dist/upstream-web', 'upstream/main.tsx');
  },
});
