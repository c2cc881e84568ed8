export { BackupError } from './errors.ts';
export type { BackupErrorCode } from './errors.ts';
export type { ObjectStore } from './store/object-store.ts';
