import { copyFile, cp, glob, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { defineConfig, type Options } from 'tsup';

// esbuild already removes unused code. `treeshake` adds a pass of Rollup, which takes up to ten times as long.
const shared: Options = {
  target: 'node26',
  platform: 'node',
  clean: true,
  // With tsconfig.json, each build would list all the files of the workspace.
  tsconfig: '../../tsconfig.api.json',
};

// With `isolatedDeclarations`, the declarations of a file follow from its syntax alone, so the compiler need not load
// or check anything else. `pnpm typecheck` checks the types. The option is not in tsconfig.base.json, because that
// also applies to the sources of broker-api, which infers its types.
export const compilerOptions = {
  isolatedDeclarations: true,
  noCheck: true,
  noResolve: true,
  noLib: true,
  lib: undefined,
  types: [],
};

/** Builds a library as ES modules with type declarations for `dtsEntry`, by default for every entry. */
export const lib = (
  options: Options = {},
  dtsEntry?: string[] | Record<string, string>,
): ReturnType<typeof defineConfig> => {
  // Without the type checker, a build ends before V8's optimizing compiler has paid for itself.
  if (options.dts === undefined) setFlagsFromString('--no-opt');
  return defineConfig({
    ...shared,
    entry: ['src/index.ts'],
    format: ['esm'],
    dts: { compilerOptions, ...(dtsEntry && { entry: dtsEntry }) },
    ...options,
  });
};

/**
 * Builds a CLI as one file that bundles the workspace packages, so that its tarball is self-contained. They are
 * bundled from source, so the libraries need not be built first.
 */
export const cli = (options: Options = {}): ReturnType<typeof defineConfig> =>
  defineConfig({
    ...shared,
    entry: ['src/cli.ts'],
    format: ['esm'],
    dts: false,
    noExternal: [/^@undermoon\//],
    // `npm run coverage` maps what the commands have run back to the sources.
    sourcemap: process.env['UNDERMOON_COVERAGE_DIR'] === undefined ? false : 'inline',
    esbuildOptions: (esbuild) => {
      esbuild.sourcesContent = false;
      esbuild.conditions = ['@undermoon/source', 'module'];
    },
    ...options,
    onSuccess: async () => {
      if (typeof options.onSuccess === 'function') await options.onSuccess();
      // An old Node.js cannot even parse the bundle, so the entry point checks the runtime before it loads it.
      await copyFile('dist/cli.js', 'dist/program.js');
      const launcher = await readFile('../../packages/settings/src/cli/launcher.mjs', 'utf8');
      await writeFile('dist/cli.js', launcher.replace('{name}', path.basename(process.cwd())));
    },
  });

/** Builds a CLI that also bundles zod. Loading its many modules, most of them unused locales, would take 0.1 s. */
export const cliWithZod = (onSuccess?: () => Promise<void>): ReturnType<typeof defineConfig> =>
  cli({
    noExternal: [/^@undermoon\//, 'zod'],
    onSuccess: async () => {
      await copyFile('node_modules/zod/LICENSE', 'dist/zod-license.txt');
      await onSuccess?.();
    },
  });

/** Copies the files that the broker's API page serves. As a dependency, their package would bring a static file server. */
export async function copySwaggerUi(): Promise<void> {
  const source = 'node_modules/@fastify/swagger-ui';
  for (const name of ['swagger-ui-bundle.js', 'swagger-ui.css', 'favicon-32x32.png']) {
    await cp(`${source}/static/${name}`, `dist/swagger-ui/${name}`);
  }
  await copyFile(`${source}/LICENSE`, 'dist/swagger-ui/fastify-license.txt');
  await writeFile(
    'dist/swagger-ui/NOTICE',
    'Swagger UI, copyright SmartBear Software Inc., Apache License 2.0, as distributed in @fastify/swagger-ui.\n',
  );
}

const COMMON_JS_IMPORT = /^import .* from "(?:fastify|prom-client|undici)";$/m;
const BUNDLE_SUPPORT = `// In an ES bundle, the CommonJS dependencies cannot load the modules of Node.js, unless there is a global require.
// Anywhere else, this file does nothing.
try {
  require('node:assert');
} catch {
  globalThis.require = process.getBuiltinModule('node:module').createRequire(process.execPath);
}
`;

/**
 * Lets an application put a built library into an ES bundle without a banner, although it imports CommonJS packages.
 * The package's `sideEffects` must list `dist/bundle-support.cjs`.
 */
export async function supportEsBundles(): Promise<void> {
  await writeFile('dist/bundle-support.cjs', BUNDLE_SUPPORT);
  for await (const file of glob('dist/**/*.js')) {
    const code = await readFile(file, 'utf8');
    if (!COMMON_JS_IMPORT.test(code)) continue;
    const support = path.relative(path.dirname(file), 'dist/bundle-support.cjs');
    await writeFile(file, `import "./${support}";\n${code}`);
  }
}
