import { problem, type Problem } from './problem.ts';

const USER_PAGE =
  /^(?:README|SECURITY|(?:packages|apps)\/[^/]+\/README|docs\/(?!reference\/|design\/|measurements|guides\/upgrade-from-0\.6).*)\.md$/;

/** A number with a unit, such as "0.6 seconds", is not the version. */
const VERSION = /(?<![\d.])0\.6(?!\d|%| (?:to \d|m?s\b|µs|seconds|[KMG]i?B))/;

/** In these pages, a chunk is a piece of a byte stream. */
const STREAM_PAGE = /^packages\/(?:resp|replication-stream)\//;

/** How many lines of a page may point to the upgrade guide or to the explanation of chunks. */
const ALLOWED_LINES: Readonly<Record<string, number>> = {
  'README.md': 1,
  'docs/README.md': 2,
  'docs/guides/kubernetes.md': 1,
  'docs/operations/scaling.md': 2,
};

/** Finds mentions of undermoon 0.6 and of chunks in the pages that a new user reads. */
export function checkLegacyMentions(path: string, source: string): Problem[] {
  if (!USER_PAGE.test(path)) return [];
  const message =
    'mentions undermoon 0.6 or chunks: move this to the upgrade guide or docs/reference';
  const problems = source.split('\n').flatMap((line, index) => {
    const isMention = VERSION.test(line) || (/chunk/i.test(line) && !STREAM_PAGE.test(path));
    return isMention ? problem(path, message, index + 1) : [];
  });
  return problems.length > (ALLOWED_LINES[path] ?? 0) ? problems : [];
}
