import { defineConfig, type Options } from 'tsup';

const shared: Options = {
  target: 'node20',
  platform: 'node',
  sourcemap: true,
  clean: true,
  treeshake: true,
};

/** Builds a library as ES modules with type declarations. */
export const lib = (options: Options = {}): ReturnType<typeof defineConfig> =>
  defineConfig({ ...shared, entry: ['src/index.ts'], format: ['esm'], dts: true, ...options });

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
    esbuildOptions: (esbuild) => {
      esbuild.conditions = ['@undermoon/source', 'module'];
    },
    ...options,
  });
