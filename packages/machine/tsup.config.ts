import { compilerOptions, lib, supportEsBundles } from '../../tsup.base.ts';

export default lib({
  entry: ['src/index.ts', 'src/internal.ts', 'src/certificates.ts'],
  // Only the etcd client is used. As a dependency, broker-core would bring its HTTP server.
  noExternal: ['@undermoon/broker-core'],
  esbuildPlugins: [
    {
      // Bundled into this build, that package's copy would define a global `require` in every application.
      name: 'omit-bundle-support',
      setup: (esbuild) =>
        esbuild.onLoad({ filter: /bundle-support\.cjs$/ }, () => ({
          contents: '',
          loader: 'empty',
        })),
    },
  ],
  onSuccess: supportEsBundles,
  // The `system` option of the tests refers to that client's type.
  dts: { compilerOptions: { ...compilerOptions, stripInternal: true } },
});
