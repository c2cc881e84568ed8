import { readdirSync, readFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';

const COMMANDS = await loadCommands();

const FOLDER = new URL('../../../packages/admin/src/status/', import.meta.url);

/** Every fix in every installation. */
const FIXES = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('fixes.snapshot.txt'))
  .map((file) => readFileSync(new URL(file, FOLDER), 'utf8'))
  .join('\n');

it('suggests only commands that exist, with all their arguments', () => {
  const commands = [...FIXES.matchAll(/"undermoon ([^"\n]+)"/g)].map(([, text = '']) => text);
  expect(commands.length).toBeGreaterThan(20);
  for (const command of commands) {
    expect(() => parseCommandLine(command.split(' '), COMMANDS, {}), command).not.toThrow();
  }
});
