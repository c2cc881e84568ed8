import { execFileSync } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';

import { cliWithZod } from '../../tsup.base.ts';

async function renderHelp(): Promise<void> {
  await writeFile('dist/help.json', execFileSync(process.execPath, ['dist/render-help.js']));
  await rm('dist/render-help.js');
}

export default Object.assign(cliWithZod(renderHelp), {
  entry: ['src/cli.ts', 'src/render-help.ts'],
});
