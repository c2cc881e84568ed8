import * as z from 'zod';
import { listOf, typed } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema } from '../payloads/primitives.ts';
import { storedObject, wireObject } from '../payloads/wire-object.ts';
import { CLUSTER_CODES } from './clusters.ts';
import { defineRoutes } from './route.ts';
import { storedStandbySchema, type StoredStandby } from './standby.ts';

const PERIODS_MAX = 100;
const KEY_COUNTS_MAX = 100;
const TEXT_LENGTH_MAX = 1024;
/** The number of damaged objects that the broker records per cluster. */
export const BACKUP_DAMAGE_MAX = 32;
/** The limit of `Date`. */
const TIME_MAX = 8.64e15;

const timeSchema = z.number().min(0).max(TIME_MAX);
const textSchema = z.string().max(TEXT_LENGTH_MAX);

const periodSchema = wireObject({ from: timeSchema, to: timeSchema });
const keyCountSchema = wireObject({ time: timeSchema, keys: countSchema });

const backupReportSchema = wireObject({
  /** It must equal the cluster's `backup_archive_id`. */
  archiveId: textSchema,
  /** The archive's directory or URL. Every reader sees it, so it must not contain credentials. */
  location: textSchema,
  /** The path of the key file on the archiver's machine, if it reads one. */
  keyFile: textSchema.optional(),
  /** Whether the report is from `backup run` or from `backup snapshot`. */
  mode: z.enum(['continuous', 'snapshot']),
  /** The newest restorable point, or `null` if the archiver knows of none. */
  newestTime: timeSchema.nullable(),
  /** The age of that point above which the backup is stale. */
  maxAgeMs: countSchema,
  /** The newest 100 restorable periods, oldest first. */
  periods: z
    .array(typed<{ readonly from: number; readonly to: number }>(periodSchema))
    .max(PERIODS_MAX),
  /** The number of keys at some points, oldest first. */
  keyCounts: z
    .array(typed<{ readonly time: number; readonly keys: number }>(keyCountSchema))
    .max(KEY_COUNTS_MAX)
    .optional(),
  /** The cluster's role at the newest point. Absent for a primary. */
  role: z.enum(['fenced', 'demoted']).optional(),
  /** An epoch at which it had that role. The archiver has looked for a promotion since it stored that point. */
  roleEpoch: countSchema.optional(),
  /** True if a standby of the archive has been promoted. The broker then fences the cluster, if `canFence`. */
  isSuperseded: z.boolean().optional(),
  /** Why the archiver is failing, or `null`. */
  error: textSchema.nullable(),
});

/** What an archiver tells the broker. Times are Unix milliseconds on the Redis servers' clocks. */
export interface BackupReport extends z.output<typeof backupReportSchema> {}

const damageSchema = wireObject({
  /** The name of the object in the store. The name of a missing part of the log ends with `*`. */
  object: textSchema,
  /** What is wrong, including the name. */
  message: textSchema,
  /** The sequence of the newest point that is known to need the object, or 0 if none does. */
  neededUntil: countSchema,
  /** The object is readable, and only a replay shows the damage. */
  needsReplay: z.boolean(),
});

/** An object of an archive that is missing, unreadable or inconsistent. */
export interface BackupDamage extends z.output<typeof damageSchema> {}

const damageListSchema = z.array(typed<BackupDamage>(damageSchema)).max(BACKUP_DAMAGE_MAX);

const verificationSchema = wireObject({
  /** An archiver reads a `sample`. `backup verify` reads `all` objects, and can also `replay` them. */
  scope: z.enum(['sample', 'all', 'replay']),
  /** What it found, most important first. Unless it is a sample, this replaces the earlier findings. */
  damage: damageListSchema,
  /** The objects of earlier findings that are intact again, or no longer needed. */
  resolved: z.array(textSchema).max(BACKUP_DAMAGE_MAX),
});

/** What a verification of an archive has found. */
export interface BackupVerification extends z.output<typeof verificationSchema> {}

const backupCheckSchema = wireObject({
  /** It must equal the cluster's `backup_archive_id`. */
  archiveId: textSchema,
  verification: typed<BackupVerification>(verificationSchema).optional(),
  /** Why expired objects could not be deleted, or `null` if that succeeded or is turned off. */
  retentionError: textSchema.nullable().optional(),
});

/** The result of a verification of an archive, or of its retention. */
export interface BackupCheck extends z.output<typeof backupCheckSchema> {}

const findingsSchema = storedObject({
  /** The objects that are damaged, as far as is known. At most 32 are recorded. */
  damage: damageListSchema,
  /** When an archiver last verified a sample, in Unix milliseconds on the broker's clock. */
  sampledAt: z.number().nullable(),
  /** When `backup verify` last read all objects, on the same clock. */
  verifiedAt: z.number().nullable(),
  /** Why expired objects are not deleted, or `null`. */
  retentionError: textSchema.nullable(),
});

/** What the checks of an archive have found so far. */
export interface BackupFindings extends z.output<typeof findingsSchema> {}

export const storedBackupSchema = storedObject({
  report: typed<BackupReport>(backupReportSchema).nullable(),
  checks: typed<BackupFindings>(findingsSchema).optional(),
  /** The newest restorable point on the broker's clock, in Unix milliseconds; `null` if none was reported. */
  restorableAt: z.number().nullable(),
  /** True once an archiver has seen that a standby of the archive was promoted. */
  isSuperseded: z.boolean().optional(),
  /** True if an administrator has let the archive's archivers fence the cluster. */
  isStandbyEnabled: z.boolean().optional(),
  /** Present while the cluster is a standby. */
  standby: typed<StoredStandby>(storedStandbySchema).optional(),
});

/** The merged reports of a cluster's archivers. */
export interface StoredBackup extends z.output<typeof storedBackupSchema> {}

const backupStatusSchema = wireObject({
  cluster: clusterNameSchema,
  /** No restorable point was reported, or the newest is older than the report's `maxAgeMs`. */
  isStale: z.boolean(),
  /** The age of the newest restorable point, or `null` if none was reported. */
  ageMs: countSchema.nullable(),
  /** The report with the newest point, and the last error of any archiver since. `null` before the first report. */
  report: typed<BackupReport>(backupReportSchema).nullable(),
  damage: findingsSchema.fields.damage,
  retentionError: findingsSchema.fields.retentionError,
  /** The time since an archiver last verified a sample of the objects, or `null` if none has. */
  sampleAgeMs: countSchema.nullable(),
  /** The time since `backup verify` last reported on all objects, or `null` if it never has. */
  verificationAgeMs: countSchema.nullable(),
  /** True if the caller's report of a promotion would fence the cluster. That needs an enabled standby, or an `admin` token. */
  canFence: z.boolean().optional(),
});

/** The backup of a cluster that has a `backup_archive_id`. */
export interface BackupStatus extends z.output<typeof backupStatusSchema> {}

/** Shortens a report to what the broker accepts. */
export function truncateReport(report: BackupReport): BackupReport {
  return {
    ...report,
    location: report.location.slice(0, TEXT_LENGTH_MAX),
    periods: report.periods.slice(-PERIODS_MAX),
    error: report.error?.slice(0, TEXT_LENGTH_MAX) ?? null,
  };
}

/** Shortens a check to what the broker accepts. */
export function truncateCheck({
  archiveId,
  verification,
  retentionError,
}: BackupCheck): BackupCheck {
  return {
    archiveId,
    verification: verification && {
      scope: verification.scope,
      damage: verification.damage
        .slice(0, BACKUP_DAMAGE_MAX)
        .map((damage) => ({ ...damage, message: damage.message.slice(0, TEXT_LENGTH_MAX) })),
      resolved: verification.resolved.slice(0, BACKUP_DAMAGE_MAX),
    },
    retentionError: retentionError && retentionError.slice(0, TEXT_LENGTH_MAX),
  };
}

/** Routes that track the backups of clusters. */
export const BACKUP_ROUTES = defineRoutes('clusters', {
  backups: {
    method: 'GET',
    path: '/api/v3/backups',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the backup status of every cluster that has an archive.',
    response: wireObject({ backups: listOf<BackupStatus>(backupStatusSchema) }),
  },
  reportBackup: {
    method: 'PUT',
    path: '/api/v3/clusters/backup/:name',
    role: 'backup',
    scope: 'cluster',
    summary: "Records an archiver's progress.",
    body: wireObject({
      ...backupReportSchema.fields,
      /** The current time on the same clock as `newestTime`, with which the broker corrects for clock skew. */
      sentAt: timeSchema,
    }),
    codes: [...CLUSTER_CODES, 'ARCHIVE_MISMATCH'],
  },
  reportBackupCheck: {
    method: 'POST',
    path: '/api/v3/clusters/backup/:name',
    role: 'backup',
    scope: 'cluster',
    summary: "Records the result of an archive's verification or retention.",
    body: backupCheckSchema,
    codes: [...CLUSTER_CODES, 'ARCHIVE_MISMATCH'],
  },
});
