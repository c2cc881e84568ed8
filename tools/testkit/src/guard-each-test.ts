// A setup file for vitest.
import { afterAll, afterEach } from 'vitest';
import { checkEpochs, recordEpochs } from './epoch-guard.ts';

recordEpochs();
afterEach(checkEpochs);
afterAll(checkEpochs);
