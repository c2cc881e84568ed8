// `npm run image` builds the container image of all commands.
import { buildImage } from './build-image.ts';
import { findEngine } from './engine.ts';

const engine = findEngine();
if (engine === null) {
  console.error('the image needs Docker or podman, and neither answers here');
  process.exitCode = 1;
} else {
  try {
    console.info(buildImage(engine));
  } catch {
    console.error(`${engine} could not build the image; the reason stands above`);
    process.exitCode = 1;
  }
}
