import { copySwaggerUi, lib } from '../../tsup.base.ts';

export default lib({ entry: ['src/index.ts', 'src/etcd.ts'], onSuccess: copySwaggerUi });
