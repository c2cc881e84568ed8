import { printHelp } from '@undermoon/settings/cli';
import { expect, it, vi } from 'vitest';

import type { Topic } from './command-line.ts';
import { loadCommands } from './commands/all-commands.ts';
import { buildHelp } from './help.ts';
import { JSON_FIELDS } from './json-fields.ts';

const COMMANDS = await loadCommands();

function render(topic: Topic, isFull: boolean): string {
  using info = vi.spyOn(console, 'info').mockReturnValue();
  printHelp('undermoon', '1.0.0', buildHelp(COMMANDS, topic, isFull));
  return String(info.mock.lastCall);
}

it('fits every --help page on a screen', () => {
  const groups = new Set(
    COMMANDS.flatMap(({ name }) => name.split(' ').slice(0, -1).join(' ') || []),
  );
  const tooLarge = [null, ...groups, ...COMMANDS]
    .map((topic) => render(topic, false))
    .filter((page) => page.trimEnd().split('\n').length > 40 || /.{101}/.test(page));
  expect(tooLarge).toEqual([]);
});

it('shows the TLS options only with --help-all', () => {
  expect(render('cluster', false)).not.toContain('--tls-ca-file');
  expect(render('cluster', true)).toContain('--tls-ca-file');
});

it('lists the JSON fields with --help-all', () => {
  const described = COMMANDS.filter((command) => render(command, true).includes('With --json, it'));
  expect(described.map(({ name }) => name).toSorted()).toEqual(Object.keys(JSON_FIELDS).toSorted());
});
