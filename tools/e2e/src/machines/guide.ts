import { readFileSync } from 'node:fs';

const GUIDE = new URL('../../../../docs/guides/machines.md', import.meta.url);
const COMMAND = /(?<![\w/-])undermoon ((?:(?:machine|cluster|backup|token) )?[a-z]+)([^#|\n]*)/g;

/** Lists the `undermoon` commands of the machines guide that none of the scripts runs with the same options. */
export function findUntestedCommands(scripts: readonly string[]): string[] {
  const blocks = readFileSync(GUIDE, 'utf8').match(/^ *```sh\n[^]*?```$/gm) ?? [];
  const tested = parseCommands(scripts);
  return parseCommands(blocks)
    .filter((parts) => !tested.some((other) => parts.every((part) => other.includes(part))))
    .map((parts) => parts.join(' '));
}

/** Returns the name of each command, followed by the names of its options. */
function parseCommands(scripts: readonly string[]): string[][] {
  const code = scripts.join('\n').replaceAll(/#.*/g, '');
  return Array.from(code.matchAll(COMMAND), ([, name = '', rest = '']) =>
    [name].concat(rest.match(/(?<= )--[a-z-]+/g) ?? []),
  );
}
