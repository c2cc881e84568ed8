import { expect, it } from 'vitest';

import { loadCommands } from './all-commands.ts';

const ALL = await loadCommands();

it('finds every command by its first word, without loading all others', async () => {
  for (const { name } of ALL) {
    const loaded = await loadCommands(name.split(' ')[0]);
    expect(loaded.map((command) => command.name)).toContain(name);
    expect(loaded.length, name).toBeLessThan(ALL.length);
  }
});
