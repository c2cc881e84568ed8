import { readdir, readFile, writeFile } from 'node:fs/promises';
import { cli } from '../../tsup.base.ts';

/**
 * esbuild turns every top-level constant and class into a `var`, which V8 cannot fold into optimized code. Hashing a key
 * then takes 45% longer. Only constants and classes have capitalized names.
 */
async function restoreConstants(): Promise<void> {
  for (const name of await readdir('dist')) {
    const code = await readFile(`dist/${name}`, 'utf8');
    await writeFile(`dist/${name}`, code.replaceAll(/^var (?=[A-Z]\w* = )/gm, 'const '));
  }
}

export default cli({
  onSuccess: restoreConstants,
  entry: {
    cli: 'src/cli.ts',
    // What the threads of a proxy start with; it is looked for beside the program.
    'loop-worker': '../../packages/proxy-core/src/loop-worker.ts',
  },
});
