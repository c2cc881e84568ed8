import { buildWeb } from '../../packages/console/web/build.ts';
import { cli } from '../../tsup.base.ts';

// The bundled console looks for its page next to the bundle.
export default cli({ onSuccess: () => buildWeb('dist/web') });
