// The fields of the spec that name an archive: `backup`, `restore` and `standby`.
import { nameField, type Schema, stringField } from './crd-fields.ts';

export const backupSchemas = (): Schema => ({
  backup: archiveSchema('Backs up the cluster continuously. Requires Redis 7 or Valkey.', {
    keep: stringField('Retention period.', { pattern: '^[1-9][0-9]*[hd]$', default: '7d' }),
    snapshotFrom: stringField(
      'Servers to take snapshots from. If unset, auto: a replica unless vector sets are used.',
      { enum: ['auto', 'master', 'replica'] },
    ),
    uploadInterval: stringField(
      'Time between uploads, such as 200ms for a standby. If unset, 10s. Needs an image of 0.2 or later.',
      { pattern: '^([1-9][0-9]{2}ms|[1-9]s|[12][0-9]s|30s)$' },
    ),
  }),
  restore: archiveSchema('Fills a new cluster from a backup. An existing cluster ignores it.', {
    at: stringField(
      'Time to restore. If unset, the newest point, unless a shard has just lost its keys.',
      { format: 'date-time' },
    ),
    allowStale: {
      type: 'boolean',
      description: 'Takes the newest data of each shard, even from different times.',
    },
    settings: { type: 'boolean', description: "Also restores the cluster's settings." },
  }),
  standby: archiveSchema(
    "Makes a new or demoted cluster a standby that follows the backup of another one, until it is promoted. shards must be at least the primary's. Needs an image of 0.2 or later.",
    {
      at: stringField('Time to stop at, for a copy whose promotion does not affect the primary.', {
        format: 'date-time',
      }),
      acceptBreaks: {
        type: 'boolean',
        description: 'Also follows a shard that has restarted empty at the primary.',
      },
      discard: stringField(
        'Gives up writes of this cluster that the archive lacks. The condition StandbyReady names the value, which works only once.',
      ),
    },
  ),
});

const archiveSchema = (description: string, properties: Schema): Schema => ({
  type: 'object',
  description,
  required: ['location', 'keySecret'],
  properties: {
    location: stringField('s3://bucket/prefix, or a directory on the volume of claimName.', {
      pattern: String.raw`^(s3://.+|\w[-.\w]*(/\w[-.\w]*)*)$`,
    }),
    keySecret: nameField('Name of a Secret whose "key" holds the encryption key.'),
    claimName: stringField('Name of a PersistentVolumeClaim to use instead of S3.'),
    credentialsSecret: stringField('Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.'),
    serviceAccountName: stringField('Service account with an IAM role for the bucket.'),
    endpoint: stringField('URL of an S3-compatible service. If unset, AWS is used.'),
    caSecret: nameField('Name of a Secret whose "ca.crt" holds the CA of that service.'),
    region: stringField('Region of the bucket.'),
    ...properties,
  },
  'x-kubernetes-validations': [
    {
      rule: "self.location.startsWith('s3://') != has(self.claimName)",
      message: 'set either an s3:// location, or claimName and a directory',
    },
  ],
});

export const ARCHIVE_RULES: readonly Schema[] = [
  {
    rule: '!has(self.backup) || !has(self.restore) || self.backup.location != self.restore.location',
    message: 'backup.location must differ from restore.location: clusters cannot share a backup',
  },
  {
    rule: '!has(self.standby) || has(self.shards) && !has(self.restore)',
    message: 'standby needs shards instead of chunkNumber, and excludes restore',
  },
  {
    rule: '!has(self.backup) || !has(self.standby) || self.backup.location != self.standby.location',
    message: 'backup.location must differ from standby.location: clusters cannot share a backup',
  },
];
