import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname);
