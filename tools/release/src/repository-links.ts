// Files in the repository link to each other by relative path. Their published copies need absolute URLs.
import { posix } from 'node:path';

/** The target of an inline link or of a link definition, unless it is a URL or an anchor. */
const RELATIVE_LINK = /(?<=\]\(|^\[[^\]\n]+\]: )(?![a-z]+:|#)[^)\s]+/gm;
const CODE_BLOCK = /(^```[^]*?^```$)/m;

/**
 * Reads the repository's URL from the text of the root package.json, the only place that has it.
 * @returns `null` if it is not set.
 * @throws If it is not the URL of the repository's web page.
 */
export function parseRepositoryUrl(rootManifest: string): string | null {
  const { repository } = JSON.parse(rootManifest) as { repository?: unknown };
  if (repository === undefined) return null;
  if (
    typeof repository === 'string' &&
    /^https:\/\/[\w.-]+(\/[\w.-]+){2}(?<!\.git)$/.test(repository)
  ) {
    return repository;
  }
  throw new Error(
    '"repository" in package.json must have the form "https://HOST/OWNER/NAME", without ".git".',
  );
}

/** Adds the links that npm shows to the package.json of the package in `directory`. */
export function linkManifest(manifest: string, directory: string, url: string): string {
  const linked = {
    ...(JSON.parse(manifest) as object),
    homepage: `${url}/tree/main/${directory}#readme`,
    bugs: `${url}/issues`,
    repository: { type: 'git', url: `git+${url}.git`, directory },
  };
  return `${JSON.stringify(linked, null, 2)}\n`;
}

/** Makes the relative links and images of the README in `directory` absolute. */
export function linkReadme(readme: string, directory: string, url: string): string {
  const resolve = (link: string): string =>
    `${url}/${/\.(png|svg)$/.test(link) ? 'raw' : 'blob'}/main/${posix.join(directory, link)}`;
  return readme
    .split(CODE_BLOCK)
    .map((part) => (part.startsWith('```') ? part : part.replaceAll(RELATIVE_LINK, resolve)))
    .join('');
}

/** Turns the paths of documentation pages in a chart's file, such as those in `runbook_url`, into URLs. */
export function linkChartFile(text: string, url: string): string {
  return text.replaceAll(/(?<=[ "])docs\/[\w/.-]+\.md/g, `${url}/blob/main/$&`);
}
