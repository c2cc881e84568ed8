import { readdir, readFile, writeFile } from 'node:fs/promises';
import { build } from 'tsup';
import { buildWeb } from '../../packages/console/web/build.ts';
import { cli } from '../../tsup.base.ts';

/**
 * esbuild turns every top-level constant and class into a `var`, which V8 cannot fold into optimized code. Hashing a key
 * then takes 45% longer. Only constants and classes have capitalized names.
 */
async function restoreConstants(): Promise<void> {
  for (const name of await readdir('dist')) {
    if (!name.endsWith('.js')) continue;
    const code = await readFile(`dist/${name}`, 'utf8');
    await writeFile(`dist/${name}`, code.replaceAll(/^var (?=[A-Z]\w* = )/gm, 'const '));
  }
}

/** In one build with the proxy, the modules that both use would become a chunk, and split the data path. */
async function buildConsole(): Promise<void> {
  await build({
    config: false,
    entry: ['src/console.ts'],
    format: 'esm',
    target: 'node26',
    tsconfig: '../../tsconfig.api.json',
    splitting: false,
    noExternal: [/^@undermoon\//],
    esbuildOptions: (esbuild) => {
      esbuild.conditions = ['@undermoon/source', 'module'];
    },
  });
  await buildWeb('dist/undermoon-upstream', 'upstream/main.tsx');
}

export default cli({
  onSuccess: () => restoreConstants().then(buildConsole),
  esbuildPlugins: [
    {
      name: 'separate-console',
      setup: (esbuild) =>
        esbuild.onResolve({ filter: /^\.\/console\.ts$/ }, () => ({
          path: './console.js',
          external: true,
        })),
    },
  ],
  entry: {
    cli: 'src/cli.ts',
    // What the threads of a proxy start with; it is looked for beside the program.
    'loop-worker': '../../packages/proxy-core/src/loop-worker.ts',
  },
});
