import { lib } from '../../tsup.base.ts';
import { buildWeb } from './web/build.ts';

export default lib({
  onSuccess: async () => {
    await buildWeb('dist/undermoon-console');
    await buildWeb('dist/undermoon-upstream', 'upstream/main.tsx');
  },
});
