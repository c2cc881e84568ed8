import { posix } from 'node:path';
import { problem, type Problem } from './problem.ts';

const LINK = /\]\(([^)\s]+)\)/g;

/** Finds broken relative links in a Markdown file. */
export function checkMarkdownLinks(
  path: string,
  source: string,
  files: readonly string[],
): Problem[] {
  const problems: Problem[] = [];
  let isCode = false;
  for (const [index, line] of source.split('\n').entries()) {
    if (/^\s*```/.test(line)) isCode = !isCode;
    if (isCode) continue;
    for (const [, link = ''] of line.matchAll(LINK)) {
      const target = link.replace(/#.*$/, '');
      if (target === '' || /^[a-z]+:/.test(target)) continue;
      const resolved = posix.join(posix.dirname(path), target).replace(/\/$/, '');
      const exists = files.some((file) => file === resolved || file.startsWith(`${resolved}/`));
      if (!exists)
        problems.push(problem(path, `links to ${link}, which does not exist`, index + 1));
    }
  }
  return problems;
}
