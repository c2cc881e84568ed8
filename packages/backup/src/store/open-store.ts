import { fileURLToPath } from 'node:url';
import { BackupError } from '../errors.ts';
import { createDirectoryStore } from './directory-store.ts';
import type { ObjectStore } from './object-store.ts';
import { createS3Store } from './s3-store.ts';

/**
 * Returns the store for a path, a `file:///` URL or `s3://bucket/prefix`, without accessing it.
 * @throws {BackupError} `INVALID_ARGUMENT` for any other location.
 */
export function openStore(location: string | ObjectStore = ''): ObjectStore {
  if (typeof location !== 'string') return location;
  const [, bucket, prefix = ''] = /^s3:\/\/([\w.-]+)(?:\/([^?]*))?$/i.exec(location) ?? [];
  if (bucket !== undefined) return createS3Store({ bucket, prefix });
  if (location.startsWith('file:///')) return createDirectoryStore(fileURLToPath(location));
  // A typo such as `s3:/bucket` must not become a local directory.
  if (location !== '' && !/^([a-z][\w+.-]+:\/|s3:)/i.test(location)) {
    return createDirectoryStore(location);
  }
  const withoutSecrets = location.replace(/\/\/.*@/, '//***@').replace(/\?.*/, '?***');
  throw new BackupError(
    'INVALID_ARGUMENT',
    `Unsupported backup location "${withoutSecrets}". Use a directory or s3://bucket/prefix. For an S3-compatible service, also set AWS_ENDPOINT_URL.`,
  );
}
