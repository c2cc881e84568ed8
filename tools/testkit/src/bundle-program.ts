import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { onProcessExit } from './exit-cleanup.ts';

/**
 * Bundles a TypeScript program with the sources that it imports, so that it starts several times faster than through a
 * loader. In the bundle, `import.meta.url` is `source`.
 * @returns The path of the bundle, which is deleted when this process exits.
 */
export async function bundleProgram(source: URL): Promise<string> {
  const { build } = await import('esbuild');
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-program-'));
  onProcessExit(() => rmSync(directory, { recursive: true, force: true }));
  const outfile = path.join(directory, 'program.mjs');
  const url = JSON.stringify(source.href);
  await build({
    entryPoints: [fileURLToPath(source)],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    conditions: ['@undermoon/source'],
    define: { 'import.meta.url': url },
    // For CommonJS dependencies.
    banner: {
      js: `const require = process.getBuiltinModule('node:module').createRequire(${url});`,
    },
  });
  return outfile;
}
