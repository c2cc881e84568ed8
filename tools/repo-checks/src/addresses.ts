import { problem, type Problem } from './problem.ts';

/** The root manifest is the one place for the repository's URL. The others are binary, or test this check. */
const EXEMPT = /^package\.json$|\.(png|tgz)$|^tools\/repo-checks\/src\/addresses\.test\.ts$/;

const RULES: readonly (readonly [pattern: RegExp, message: string])[] = [
  [
    /github(usercontent)?\.com[/:](?!doyoubi\/)([\w-]+\/)?undermoon|:\/\/[\w.-]*undermoon[\w.-]*\.(io|dev|org|net|(?<!example\.)com)\b/,
    'has a URL of this project: use a relative link, which the release script resolves',
  ],
  [
    /(docker|ghcr|quay)\.io\/([\w-]+\/)?undermoon|(?<![\w/@.-])undermoon\/undermoon(?![\w.-])/,
    'names an image in a public registry: use localhost/undermoon',
  ],
  [
    // The string 'npx undermoon' is how the command names itself if npx has started it. The text of a link is a name too,
    // and npx fetches nothing with --no-install.
    /(?<!\[`)\b(npx(?! --no-install)|npm (i|install)|pnpm (add|dlx)|helm repo add)( -[\w-]+)* @?undermoon(?!')/,
    'installs undermoon from a registry: link to docs/installation.md',
  ],
];

/** Finds addresses at which this project is not published, and which anyone else could therefore own. */
export function checkAddresses(path: string, source: string): Problem[] {
  if (EXEMPT.test(path)) return [];
  return source
    .split('\n')
    .flatMap((line, index) =>
      RULES.filter(([pattern]) => pattern.test(line)).map(([, message]) =>
        problem(path, message, index + 1),
      ),
    );
}
