import { copySwaggerUi, lib, supportEsBundles } from '../../tsup.base.ts';

export default lib({
  entry: ['src/index.ts', 'src/etcd.ts', 'src/internal.ts', 'src/core.ts'],
  onSuccess: () => supportEsBundles().then(copySwaggerUi),
});
