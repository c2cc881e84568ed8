import { readdirSync, readFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { parseCommandLine } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { addConnectionFlags } from './commands/suggested-commands.ts';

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

it('passes on --broker to exactly those suggested commands that take it', () => {
  const parse = (line: string) => parseCommandLine(line.split(' '), COMMANDS, {});
  const status = parse('status --broker b:1');
  if (status.kind !== 'run') throw new Error('status does not run');
  const fixes = [...FIXES.matchAll(/"undermoon [^"\n]+"/g)].map(([fix]) => ({ fix }));
  const completed = addConnectionFlags(status.invocation, fixes);
  expect(completed).toContainEqual({ fix: '"undermoon standby promote demo --broker b:1"' });
  for (const { fix } of completed) {
    const request = parse(fix.slice('"undermoon '.length, -1));
    if (request.kind !== 'run') continue;
    const takesBroker = request.command.flags.some(({ name }) => name === 'broker');
    expect(request.invocation.has('broker'), fix).toBe(takesBroker);
  }
});
