import { parseRepositoryUrl } from '../repository-links.ts';
import { PINS_FILE, PLATFORMS } from '../valkey/pins.ts';

/** What a release is published as. */
export interface ReleaseTarget {
  /** The Git tag, such as `v0.1.0`. */
  readonly tag: string;
  /** The container image, without a tag. */
  readonly image: string;
  /** The URL of the repository's web page. */
  readonly repository: string;
}

/** The files that name the default image, and get its tag from the package's version. */
const IMAGE_FILES = [
  'apps/undermoon-operator/charts/undermoon-operator/values.yaml',
  'apps/undermoon-operator/src/cli.ts',
];

/** Lists everything in the sources that contradicts the target, each with its fix. */
export function findReleaseBlockers(
  { tag, image, repository }: ReleaseTarget,
  readSource: (file: string) => string,
): string[] {
  const { version } = JSON.parse(readSource('apps/undermoon/package.json')) as { version: string };
  const blockers: string[] = [];
  if (tag !== `v${version}`)
    blockers.push(`The tag ${tag} is not the packages' version. Tag the commit v${version}.`);
  if (parseRepositoryUrl(readSource('package.json')) !== repository) {
    blockers.push(
      `Links and provenance need the repository. Set "repository" in package.json to "${repository}".`,
    );
  }
  for (const file of IMAGE_FILES) {
    if (!readSource(file).includes(image))
      blockers.push(`${file} names another image. Change it to ${image}.`);
  }
  const tagged = `${image}:${version.replace(/\.\d+$/, '')}`;
  const defaults = readSource('compose.yaml').match(/(?<=UNDERMOON_IMAGE:-)[^}]+/g);
  if (defaults?.every((each) => each === tagged) !== true)
    blockers.push(`compose.yaml names another image. Change it to ${tagged}.`);
  const pins = JSON.parse(readSource(PINS_FILE)) as object;
  const unpinned = Object.keys(PLATFORMS).filter((platform) => !(platform in pins));
  if (unpinned.length > 0)
    blockers.push(`Valkey is not pinned for ${unpinned.join(', ')}. Run: pnpm release pin`);
  return blockers;
}
