// Which archive belongs to which cluster. Both store the same random ID, so that two clusters never share one.
import { randomBytes, randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import type { ClusterOptions, NodeAccess } from '@undermoon/admin';

import { runOperation, toClusterName } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { isShardMaster, type ClusterMeta } from '@undermoon/cluster-meta';
import { getErrorCode, getErrorMessage } from '@undermoon/runtime';

import { Archive, readManifest, type ArchiveOptions } from '../archive/archive.ts';
import { loadKeys } from '../archive/encryption.ts';
import {
  createName,
  FORMAT,
  formatManifest,
  MANIFEST_NAME,
  PREFIX_FORMAT,
} from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { openStore } from '../store/open-store.ts';
import { outlastOutages } from '../store/outlast-outages.ts';
import { readReplicationIds } from './servers.ts';

/** Options of `initBackup`. */
export interface InitBackupOptions extends ClusterOptions, ArchiveOptions {
  /** Proceeds if the cluster has another archive, which stays restorable but gets no more backups. Default: false. */
  readonly force?: boolean | undefined;
}

/** The result of `initBackup`. */
export interface InitBackupResult {
  readonly archiveId: string;
  readonly location: string;
  /** True if the key file did not exist and was created. Nothing can be restored without it. */
  readonly isKeyNew: boolean;
}

/**
 * Creates an archive in an empty location and assigns it to a cluster. It can be repeated. The token needs the role
 * `operate`.
 * @throws BackupError REFUSED if the location is not empty, the cluster has another archive, or a server that could
 * identify an existing archive cannot be queried; WRONG_ARCHIVE, WRONG_KEY or STORE
 */
export function initBackup(options: InitBackupOptions): Promise<InitBackupResult> {
  return runOperation(
    options,
    ['cluster', 'location', 'key', 'force', 'onWarning'],
    async (context) => {
      const { broker, access, signal } = context;
      const store = outlastOutages(openStore(options.location), options.onWarning);
      const cluster = await getCluster(broker, options.cluster);
      const existing = await readManifest(store, signal);
      const format = cluster.config.keyPrefixes === undefined ? FORMAT : PREFIX_FORMAT;
      const manifest = existing ?? { format, id: randomUUID(), cluster: cluster.name };
      const { backupArchiveId = manifest.id } = cluster.config;
      if (backupArchiveId !== manifest.id && options.force !== true) {
        throw new BackupError(
          'REFUSED',
          `cluster ${cluster.name} already has another backup archive. To back up to ${store.location} instead, use options.force`,
        );
      }
      const isKeyNew = existing === null && (await createKeyFile(options.key));
      const archive = new Archive(store, manifest, loadKeys(options.key), signal);
      await (existing === null ? createArchive(archive) : archive.checkKey());
      if (cluster.config.backupArchiveId !== manifest.id) {
        if (!(await isArchiveOf(archive, cluster, access.servers)))
          checkArchiveId(archive, cluster);
        // No mark refers to this object. It lets `checkKey` reject another key before the first backup.
        await archive.write(`config/${createName(0)}`, { settings: {}, users: [] });
        await broker.changeClusterConfig(cluster.name, { backup_archive_id: manifest.id });
      }
      return { archiveId: manifest.id, location: store.location, isKeyNew };
    },
  );
}

/**
 * Fetches a cluster, without the servers that are in no shard.
 * @throws BackupError REFUSED if the cluster does not exist
 */
export async function getCluster(broker: BrokerClient, name: string): Promise<ClusterMeta> {
  const cluster = await broker.cluster(toClusterName(name));
  if (cluster !== null) {
    const nodes = cluster.nodes.filter((node) => node.role === 'replica' || isShardMaster(node));
    return { ...cluster, nodes };
  }
  throw new BackupError(
    'REFUSED',
    `cluster ${name} does not exist. "undermoon cluster list" shows the clusters`,
  );
}

/** @throws BackupError WRONG_ARCHIVE */
export function checkArchiveId({ manifest, store }: Archive, { name, config }: ClusterMeta): void {
  if (config.backupArchiveId === manifest.id) return;
  if (config.role === 'standby') {
    const message = `cluster ${name} has become a standby, so its backup in ${store.location} has ended, as expected in a failback. That archive stays restorable. After a promotion, start a backup in a new location`;
    throw new BackupError('WRONG_ARCHIVE', message);
  }
  const reattach = `undermoon cluster config set ${name} backup_archive_id ${manifest.id}`;
  throw new BackupError(
    'WRONG_ARCHIVE',
    manifest.cluster === name
      ? `${store.location} is not the current archive of cluster ${name}, and may belong to another cluster of that name. Run "undermoon backup init" with an empty location, or, if it is the same cluster, "${reattach}"`
      : `${store.location} is the archive of cluster ${manifest.cluster}, not of ${name}. Run "undermoon backup init" with an empty location`,
  );
}

async function createArchive({ store, manifest, signal }: Archive): Promise<void> {
  const [found] = await store.list('', signal);
  if (found !== undefined) {
    throw new BackupError(
      'REFUSED',
      `${store.location} is not empty: it contains ${JSON.stringify(found)}. Choose an empty location, and keep the key outside it`,
    );
  }
  await store.put(MANIFEST_NAME, formatManifest(manifest), signal);
}

/** Returns false if the key exists. */
async function createKeyFile(key: ArchiveOptions['key']): Promise<boolean> {
  if (typeof key !== 'object') return false;
  try {
    const text = `${randomBytes(32).toString('hex')}\n`;
    await writeFile(key.file, text, { flag: 'wx', mode: 0o600, flush: true });
    return true;
  } catch (cause) {
    if (getErrorCode(cause) === 'EEXIST') return false;
    const message = `cannot create the backup key: ${getErrorMessage(cause)}`;
    throw new BackupError('INVALID_ARGUMENT', message, { cause });
  }
}

/**
 * Recognizes an archive that is still empty, or whose replication IDs the cluster's servers have. The name alone
 * proves nothing: a new, empty cluster would bury the backups of the one that it replaces.
 * @throws BackupError REFUSED if that depends on a server that cannot be queried
 */
async function isArchiveOf(
  archive: Archive,
  { name, nodes }: ClusterMeta,
  access: NodeAccess,
): Promise<boolean> {
  if (archive.manifest.cluster !== name) return false;
  const newest = (await archive.listTimelines()).slice(-nodes.length);
  if (newest.length === 0) return true;
  const timelines = await Promise.all(newest.map((timeline) => archive.readTimeline(timeline)));
  const results = await Promise.all(
    nodes.map(({ address }) => readReplicationIds(address, access)),
  );
  const ids = results.filter((result) => typeof result !== 'string').flat();
  if (timelines.some(({ replicationId }) => ids.includes(replicationId))) return true;
  const failure = results.find((result) => typeof result === 'string');
  if (failure === undefined) return false;
  throw new BackupError(
    'REFUSED',
    `cannot check whether ${archive.store.location} is the archive of cluster ${name}: Redis server ${failure}. Make sure that it is reachable and that you pass its backend_password, then try again`,
  );
}
