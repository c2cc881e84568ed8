import { describe, expect, it } from 'vitest';

import { SAMPLE } from '../test/sample-program.ts';
import { replaceSettingsTable, settingsTable } from './docs-table.ts';

describe('settingsTable', () => {
  const lines = settingsTable(SAMPLE).split('\n');
  const rows = lines.map((line) => line.replaceAll(/ +/g, ' '));

  it('has a row for each setting, under the heading of its group', () => {
    expect(rows).toContain(
      '| `slow_log_len` | integer (entries) from 1 to 1000000 | `1024` | How many slow commands are kept. |',
    );
    expect(rows).toContain(
      '| `strategy` | `disabled`, `fixed` | `disabled` | How writes are batched. Accepted but ignored. |',
    );
    expect(rows).toContain(
      '| `announce_address` | host:port | the value of `address` | Its name for others. |',
    );
    const headings = lines.filter((line) => line.startsWith('#'));
    expect(headings).toEqual(['### sample: Network', '### sample: Limits', '### sample: Process']);
  });

  it('advises against secrets on command lines', () => {
    expect(rows.join()).toContain('Prefer `UNDERMOON_PASSWORD` to the flag.');
  });

  it('pads its columns', () => {
    const limits = lines.slice(lines.indexOf('### sample: Limits') + 2);
    const widths = limits.slice(0, limits.indexOf('')).map((line) => line.length);
    expect(widths).toHaveLength(6);
    expect(new Set(widths).size).toBe(1);
  });
});

describe('replaceSettingsTable', () => {
  const marks = '<!-- settings:sample -->\nold\n<!-- end of settings:sample -->';

  it('replaces only the text between the markers', () => {
    const text = replaceSettingsTable(`before\n${marks}\nafter`, SAMPLE);
    expect(text).toBe(
      `before\n<!-- settings:sample -->\n\n${settingsTable(SAMPLE)}\n\n<!-- end of settings:sample -->\nafter`,
    );
    expect(replaceSettingsTable(text ?? '', SAMPLE)).toBe(text);
  });

  it('links to an identical table of an earlier program', () => {
    const other = settingsTable({ ...SAMPLE, name: 'other' }).replace('are kept', 'are lost');
    const text = replaceSettingsTable(`${other}\n\n${marks}`, SAMPLE);
    expect(text).toContain('### sample: Network\n\nThe same as [other: Network](#other-network).');
    expect(text).toContain('### sample: Limits\n\n| Key');
  });

  it('returns null if the markers are missing', () => {
    expect(replaceSettingsTable('nothing', SAMPLE)).toBeNull();
  });
});
