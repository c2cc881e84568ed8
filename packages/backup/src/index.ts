export { BackupError } from './errors.ts';
export type { BackupErrorCode } from './errors.ts';
export type { ObjectStore } from './store/object-store.ts';
export { createS3Store } from './store/s3-store.ts';
export type { S3StoreOptions } from './store/s3-store.ts';
export type { S3Credentials } from './store/s3-credentials.ts';
