import { CLUSTER_TEST_ENV, defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, { env: CLUSTER_TEST_ENV });
