import { buildWeb } from '../../packages/console/web/build.ts';
import { cliWithZod, copySwaggerUi } from '../../tsup.base.ts';

// The bundled console looks for its page next to the bundle.
export default cliWithZod(async () => {
  await buildWeb('dist/undermoon-console');
  await copySwaggerUi();
});
