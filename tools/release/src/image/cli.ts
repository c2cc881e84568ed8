// `npm run image` builds the container image of all commands.
import { buildImage } from './build-image.ts';
import { findEngine } from './engine.ts';

const engine = findEngine();
if (engine === null) {
  console.error('Cannot build the image: neither Docker nor podman is available.');
  process.exitCode = 1;
} else {
  try {
    console.info(buildImage(engine));
  } catch {
    console.error(`${engine} could not build the image; see the output above`);
    process.exitCode = 1;
  }
}
