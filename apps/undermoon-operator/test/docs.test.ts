import { readFileSync, writeFileSync } from 'node:fs';

import { buildShortHelp, replaceSettingsTable } from '@undermoon/settings';
import { printHelp } from '@undermoon/settings/cli';
import { expect, it, vi } from 'vitest';

import { OPERATOR_PROGRAM } from '../src/settings.ts';

const PAGE = new URL('../../../docs/reference/configuration.md', import.meta.url);

it('docs/reference/configuration.md has the tables of this program (UPDATE_DOCS=1 writes them)', () => {
  const page = readFileSync(PAGE, 'utf8');
  const wanted = replaceSettingsTable(page, OPERATOR_PROGRAM);
  if (process.env['UPDATE_DOCS'] === '1' && wanted !== null) writeFileSync(PAGE, wanted);
  else expect(page).toBe(wanted);
});

it('has a --help that fits a screen', () => {
  using info = vi.spyOn(console, 'info').mockReturnValue();
  printHelp(OPERATOR_PROGRAM.name, '1.0.0', buildShortHelp(OPERATOR_PROGRAM));
  const lines = String(info.mock.lastCall).split('\n');
  expect(lines.length).toBeLessThanOrEqual(40);
});
