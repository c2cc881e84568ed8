import { readFileSync, writeFileSync } from 'node:fs';

import { formatShortHelp, replaceSettingsTable } from '@undermoon/settings';
import { expect, it } from 'vitest';

import { COORDINATOR_PROGRAM } from '../src/settings.ts';

const PAGE = new URL('../../../docs/reference/configuration.md', import.meta.url);

it('docs/reference/configuration.md has the tables of this program (UPDATE_DOCS=1 writes them)', () => {
  const page = readFileSync(PAGE, 'utf8');
  const wanted = replaceSettingsTable(page, COORDINATOR_PROGRAM);
  if (process.env['UPDATE_DOCS'] === '1' && wanted !== null) writeFileSync(PAGE, wanted);
  else expect(page).toBe(wanted);
});

it('has a --help that fits a screen', () => {
  const lines = formatShortHelp(COORDINATOR_PROGRAM).trimEnd().split('\n');
  expect(lines.length).toBeLessThan(40);
});
