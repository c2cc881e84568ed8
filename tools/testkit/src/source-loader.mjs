// Enables TypeScript in the current thread and in the worker threads it starts. `--import tsx` only affects the
// main thread.
import { register } from 'tsx/esm/api';

register();
