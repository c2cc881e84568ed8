import { compilerOptions, lib } from '../../tsup.base.ts';

export default lib({
  entry: ['src/index.ts', 'src/internal.ts', 'src/certificates.ts'],
  // Only the etcd client is used. As a dependency, broker-core would bring its HTTP server.
  noExternal: ['@undermoon/broker-core'],
  // The `system` option of the tests refers to that client's type.
  dts: { compilerOptions: { ...compilerOptions, stripInternal: true } },
});
