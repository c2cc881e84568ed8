import { readdirSync, readFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';

const COMMANDS = await loadCommands();

const ROOT = new URL('../../../', import.meta.url);

/** The code that creates problems. */
const SOURCE = ['status', 'doctor']
  .map((name) => new URL(`packages/admin/src/${name}/`, ROOT))
  .flatMap((folder) => readdirSync(folder).map((file) => new URL(file, folder)))
  .filter(({ pathname }) => !pathname.endsWith('.test.ts'))
  .map((file) => readFileSync(file, 'utf8'))
  .join('\n');

it('suggests only commands that exist, with all their arguments', () => {
  const commands = [...SOURCE.matchAll(/"undermoon ([^"\n]+)"/g)].map(([, text = '']) => text);
  expect(commands.length).toBeGreaterThan(20);
  for (const command of commands) {
    expect(() => parseCommandLine(command.split(' '), COMMANDS, {}), command).not.toThrow();
  }
});
