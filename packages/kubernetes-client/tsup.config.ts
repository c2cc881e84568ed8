import { lib, supportEsBundles } from '../../tsup.base.ts';

export default lib({ onSuccess: supportEsBundles });
