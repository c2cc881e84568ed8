export type * from './api-types.ts';
export { createConsole } from './create-console.ts';
export type { ConsoleOptions } from './create-console.ts';
