import { lib, supportEsBundles } from '../../tsup.base.ts';

// The types are inferred from zod schemas, so the declarations need the type checker.
export default lib({
  entry: ['src/index.ts', 'src/internal.ts', 'src/internal-http.ts', 'src/client/index.ts'],
  dts: { compilerOptions: { noCheck: true } },
  onSuccess: supportEsBundles,
});
