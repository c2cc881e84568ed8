import { posix } from 'node:path';
import { problem, type Problem } from './problem.ts';
import type { Repository } from './repository.ts';

/** The target of an inline link or of a link definition. */
const LINK = /(?<=\]\(|^\[[^\]]+\]: )[^)\s]+/g;

/** Finds relative links in a Markdown file whose target file or heading does not exist. */
export function checkMarkdownLinks(
  path: string,
  source: string,
  repository: Repository,
): Problem[] {
  return readProse(source).flatMap((line, index) =>
    (line.match(LINK) ?? [])
      .filter((link) => !/^[a-z]+:/.test(link) && !hasTarget(path, link, repository))
      .map((link) => problem(path, `links to ${link}, which does not exist`, index + 1)),
  );
}

function hasTarget(path: string, link: string, { files, read }: Repository): boolean {
  const [name = '', anchor] = link.split('#');
  const target = name === '' ? path : posix.join(posix.dirname(path), name).replace(/\/$/, '');
  if (!files.some((file) => file === target || file.startsWith(`${target}/`))) return false;
  return anchor === undefined || !target.endsWith('.md') || listAnchors(read(target)).has(anchor);
}

/** Derives anchors from headings as GitHub does, which numbers repeated ones. */
function listAnchors(source: string): Set<string> {
  const anchors = new Set<string>();
  for (const line of readProse(source)) {
    const title = /^#+ (.+)/.exec(line)?.[1];
    if (title === undefined) continue;
    const slug = title
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let count = 1; anchors.has(anchor); count++) anchor = `${slug}-${count}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** Splits a page into lines, and empties those of code blocks. */
function readProse(source: string): string[] {
  let isCode = false;
  return source.split('\n').map((line) => {
    if (/^\s*```/.test(line)) isCode = !isCode;
    return isCode ? '' : line;
  });
}
