import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const GUIDE = new URL('../../../../docs/guides/machines.md', import.meta.url);
const COMMAND =
  /(?:(?<![\w/-])|\*\/bin\/)undermoon ((?:(?:machine|cluster|backup|token) )?[a-z]+)([^#|\n]*)/g;

/** Lists the `undermoon` commands of the machines guide that none of the scripts runs with the same options. */
export function findUntestedCommands(scripts: readonly string[]): string[] {
  const blocks = readFileSync(GUIDE, 'utf8').match(/^ *```sh\n[^]*?```$/gm) ?? [];
  const tested = parseCommands(scripts);
  return parseCommands(blocks)
    .filter((parts) => !tested.some((other) => parts.every((part) => other.includes(part))))
    .map((parts) => parts.join(' '));
}

/** Returns the lines of the first block in this language in a section of the machines guide. */
export function readGuideCommands(heading: string, language = 'sh'): string[] {
  const [, section = ''] = readFileSync(GUIDE, 'utf8').split(`\n## ${heading}\n`);
  const block = new RegExp(`\`{3}${language}\n([^]*?)\n\`{3}`).exec(section)?.[1];
  return block?.split('\n') ?? assert.fail(`the guide has no commands under "${heading}"`);
}

/** Returns the name of each command, followed by the names of its options. */
function parseCommands(scripts: readonly string[]): string[][] {
  const code = scripts.join('\n').replaceAll(/#.*/g, '');
  return Array.from(code.matchAll(COMMAND), ([, name = '', rest = '']) =>
    [name].concat(rest.match(/(?<= )--[a-z-]+/g) ?? []),
  );
}
