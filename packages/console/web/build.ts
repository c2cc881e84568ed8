import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const directory = path.dirname(fileURLToPath(import.meta.url));

/** Writes the console's static files to `outDir`, with the licence notices of the bundled libraries. */
export async function buildWeb(outDir: string, main = 'main.tsx'): Promise<void> {
  const { metafile } = await build({
    absWorkingDir: directory,
    entryPoints: [main, 'main.css', 'index.html', 'icon.svg'],
    entryNames: '[name]',
    loader: { '.html': 'copy', '.svg': 'copy' },
    outdir: path.resolve(outDir),
    bundle: true,
    conditions: ['@undermoon/source'],
    minify: true,
    format: 'esm',
    target: ['chrome111', 'firefox121', 'safari16.4'],
    banner: { js: '/*! The licences of the bundled libraries are in licenses.txt. */' },
    metafile: true,
  });
  const bundled = Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
  const libraries = bundled.flatMap(
    (file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? [],
  );
  const notices = [...new Set(libraries)].toSorted().map(async (library) => {
    const license = await readFile(path.resolve(directory, library, 'LICENSE'), 'utf8');
    return `${library.split('node_modules/').at(-1)}\n\n${license}`;
  });
  await writeFile(path.join(outDir, 'licenses.txt'), (await Promise.all(notices)).join('\n\n'));
}
