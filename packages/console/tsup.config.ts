import { lib } from '../../tsup.base.ts';
import { buildWeb } from './web/build.ts';

export default lib({ onSuccess: () => buildWeb('dist/web') });
