import { buildWeb } from '../../packages/console/web/build.ts';
import { cliWithZod } from '../../tsup.base.ts';

// The bundled console looks for its page next to the bundle.
export default cliWithZod(() => buildWeb('dist/web'));
