import { readFileSync, writeFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { CLUSTER_DEFAULTS, CLUSTER_SETTINGS, DEFAULT_CLUSTER_CONFIG } from '../src/index.ts';

const PAGE = new URL('../../../docs/reference/configuration.md', import.meta.url);
const SECTION = /(?<=<!-- settings:cluster -->).*(?=<!-- end of settings:cluster -->)/s;

it('docs/reference/configuration.md lists the cluster settings (UPDATE_DOCS=1 writes them)', () => {
  const items = CLUSTER_SETTINGS.filter(({ managedBy }) => !managedBy).map((setting) => {
    const doc = setting.doc.replaceAll(/\w+_\w+/g, '`$&`');
    const initial = setting.getValue({ ...DEFAULT_CLUSTER_CONFIG, ...CLUSTER_DEFAULTS });
    const values = setting.choices?.map((choice) => `\`${choice}\``).join(', ') ?? 'integer';
    const note = setting.canChangeDuringMigration ? ' Can change during a migration.' : '';
    const details = initial === '' ? 'unset by default' : `${values}; default \`${initial}\``;
    return `- **\`${setting.name}\`** (${details}): ${doc}${note}`;
  });
  const wanted = `\n\n${items.join('\n')}\n\n`;
  const page = readFileSync(PAGE, 'utf8');
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(PAGE, page.replace(SECTION, wanted));
  else expect(SECTION.exec(page)?.[0]).toBe(wanted);
});
