import type { KubernetesObject } from '@undermoon/kubernetes-client';
import {
  ARCHIVER_TOKEN,
  buildObject,
  getObjectNames,
  getSelector,
  ownedMeta,
  proxyHost,
} from '../names.ts';
import type { ArchiveSpec, BackupSpec, RestoreSpec, StandbySpec, Undermoon } from '../resource.ts';
import { getLayout, getSetSizes, getShape, listStoragePods, STANDBY_PORT } from '../shape.ts';
import { buildContainerDefaults, buildPodDefaults, buildPodMetadata } from './containers.ts';
import { brokerAddresses, FAST_EVICTION_TOLERATIONS } from './control.ts';
import {
  buildSecretVolume,
  buildTlsVariables,
  buildSecretReader,
  getSecretPath,
  mountSecrets,
} from './secrets.ts';

type Json = Readonly<Record<string, unknown>>;

const ADMIN_VOLUME = 'admin-secrets';
const KEY_MOUNT = { name: 'key', mountPath: '/etc/undermoon/backup', readOnly: true };
const CA_MOUNT = { name: 's3-ca', mountPath: '/etc/undermoon/s3', readOnly: true };
const ARCHIVE_MOUNT = { name: 'archive', mountPath: '/archive' };
/** Shared by the containers of a pod: for the archiver's token, or for the files of a restore. */
const SHARED_MOUNT = { name: 'shared', mountPath: '/shared' };
const TOKEN_FILE = `${SHARED_MOUNT.mountPath}/token`;

/** Puts the last lines of a failed container into the pod's status, where the operator reads them. */
const REPORT_ERRORS = { terminationMessagePolicy: 'FallbackToLogsOnError' };

/** A token cannot be read again, so each pod replaces it. `--force` lets the cluster move to a new location. */
const INIT_SCRIPT = `if [ ! -s ${TOKEN_FILE} ]; then
  undermoon token revoke ${ARCHIVER_TOKEN} 2>/dev/null || true
  undermoon token create ${ARCHIVER_TOKEN} --role backup --clusters "$1" >${TOKEN_FILE}
fi
exec undermoon backup init "$@" --force`;

const SCRATCH_SCRIPT = `exec "$(command -v valkey-server || command -v redis-server)" --port 0 --save '' --databases 10001 \\
  --dir ${SHARED_MOUNT.mountPath} --unixsocket ${SHARED_MOUNT.mountPath}/scratch.sock --unixsocketperm 660 --enable-debug-command yes "$@"`;

/** Builds the Deployment of the archiver. Only its init container has the brokers' admin token. */
export function buildArchiver(resource: Undermoon, backup: BackupSpec): KubernetesObject {
  const target = [resource.spec.clusterName, getLocation(backup)];
  const init = {
    ...buildCliContainer(resource, backup, 'init'),
    command: ['sh', '-euc', INIT_SCRIPT, 'init', ...target],
  };
  const source = backup.snapshotFrom === undefined ? [] : ['--snapshot-from', backup.snapshotFrom];
  const { keep, uploadInterval } = backup;
  const pace = uploadInterval === undefined ? [] : ['--upload-interval', uploadInterval];
  const archiver = {
    ...buildCliContainer(resource, backup, 'archiver'),
    command: ['undermoon', 'backup', 'run', ...target, '--keep', keep, ...source, ...pace],
  };
  const containers = { initContainers: [init], containers: [archiver] };
  return buildDeployment(resource, backup, 'backup', containers);
}

/** Builds the Deployment that replays an archive into the cluster. `planStandby` decides when it runs. */
export function buildStandby(
  resource: Undermoon,
  standby: StandbySpec,
  discards: boolean,
): KubernetesObject {
  const container = {
    ...buildCliContainer(resource, standby, 'standby'),
    command: ['undermoon', 'standby', 'run', resource.spec.clusterName, getLocation(standby)],
    args: [
      `--listen-port=${STANDBY_PORT}`,
      `--replicas=${getShape(resource).replicas}`,
      ...(standby.at === undefined ? [] : [`--at=${standby.at}`]),
      ...(standby.acceptBreaks === true ? ['--accept-breaks'] : []),
      ...(discards ? ['--discard'] : []),
    ],
  };
  return buildDeployment(resource, standby, 'standby', { containers: [container] });
}

function buildDeployment(
  resource: Undermoon,
  archive: ArchiveSpec,
  component: 'backup' | 'standby',
  containers: Json,
): KubernetesObject {
  const metadata = ownedMeta(resource, getObjectNames(resource)[component], component);
  return buildObject('apps/v1', 'Deployment', metadata, {
    spec: {
      replicas: 1,
      // The old pod must finish before the new one takes its volume, an archiver's token or a standby's lease.
      strategy: { type: 'Recreate' },
      selector: { matchLabels: metadata.labels },
      template: buildTemplate(resource, archive, component, {
        tolerations: [...resource.spec.tolerations, ...FAST_EVICTION_TOLERATIONS],
        ...containers,
      }),
    },
  });
}

/** Annotation of a restore Job, with the `getRevision` of the resource that it was built from. */
export const REVISION_ANNOTATION = 'undermoon.io/revision';

/** Identifies one version of the spec of one resource. */
export const getRevision = ({ uid, generation }: Undermoon): string => `${uid}/${generation}`;

/** What the exit codes of `undermoon backup restore` mean with which it has run to its end. They are not retried. */
export const FINAL_EXIT_CODES: ReadonlyMap<number, string> = new Map([
  [3, 'the restore left out some data'],
  [4, 'the result of the restore differs from its plan'],
]);

/** Builds the Job that empties the cluster and restores a backup into it. `planBackup` decides when that is safe. */
export function buildRestoreJob(resource: Undermoon, restore: RestoreSpec): KubernetesObject {
  const { clusterName, redisArgs } = resource.spec;
  const scratch = {
    name: 'scratch',
    ...buildContainerDefaults(resource, 'redis'),
    restartPolicy: 'Always',
    command: ['sh', '-euc', SCRATCH_SCRIPT, 'scratch', ...listModuleArgs(redisArgs)],
    volumeMounts: [SHARED_MOUNT],
  };
  const container = {
    ...buildCliContainer(resource, restore, 'restore'),
    command: ['undermoon', 'backup', 'restore', getLocation(restore), clusterName, '--yes'],
    args: [
      `--scratch=${SHARED_MOUNT.mountPath}`,
      ...(restore.at === undefined ? [] : [`--at=${restore.at}`]),
      ...(restore.allowStale === true ? ['--allow-stale'] : []),
      ...(restore.settings === true ? ['--settings'] : []),
    ],
  };
  const metadata = {
    ...ownedMeta(resource, getObjectNames(resource).restore, 'restore'),
    annotations: { [REVISION_ANNOTATION]: getRevision(resource) },
  };
  const onPodConditions = [{ type: 'DisruptionTarget', status: 'True' }];
  const onExitCodes = {
    containerName: 'restore',
    operator: 'In',
    values: [...FINAL_EXIT_CODES.keys()],
  };
  return buildObject('batch/v1', 'Job', metadata, {
    spec: {
      // Attempts must not overlap, because each one empties the cluster.
      podReplacementPolicy: 'Failed',
      podFailurePolicy: {
        rules: [
          { action: 'Ignore', onPodConditions },
          { action: 'FailJob', onExitCodes },
        ],
      },
      template: buildTemplate(resource, restore, 'restore', {
        restartPolicy: 'Never',
        initContainers: [buildFlushContainer(resource), scratch],
        containers: [container],
      }),
    },
  });
}

/** Selects each `--loadmodule` flag with its values. */
const listModuleArgs = (args: readonly string[]): readonly string[] =>
  args.filter((_, index) =>
    args.findLast((arg, at) => at <= index && arg.startsWith('--'))?.startsWith('--loadmodule'),
  );

/**
 * Deletes what an interrupted attempt has written, which may be from another point in time. Replicas reply with an
 * error. Ignoring errors is safe, because the restore refuses a cluster that has keys.
 */
function buildFlushContainer(resource: Undermoon): Json {
  const { clusterName, tls } = resource.spec;
  const flags = tls === undefined ? '' : ` --tls --cacert ${getSecretPath('ca.crt')}`;
  const script = String.raw`cli=$(command -v valkey-cli || command -v redis-cli)
export REDISCLI_AUTH="$(${buildSecretReader(getSecretPath('redis-password'))} | grep -m 1 .)"
for host; do for port in ${getLayout(resource).redisPorts.join(' ')}; do
  # A proxy names its connection only once it has accepted the server's keys as those of this cluster.
  "$cli" -h "$host" -p $port${flags} CLIENT LIST </dev/null | grep -qF ' name=undermoon-shard/${clusterName}/' || continue
  # Database 15 has the records of the proxies.
  for db in 0 $("$cli" -h "$host" -p $port${flags} INFO keyspace </dev/null | sed -n '/^db15:/d; s/^db\([1-9][0-9]*\):.*/\1/p'); do
    printf 'SELECT %s\nFLUSHDB ASYNC\nFUNCTION FLUSH\n' $db | "$cli" -h "$host" -p $port${flags}
  done
done; done`;
  const hosts = listStoragePods(resource, getSetSizes(resource)).map((pod) =>
    proxyHost(resource, pod),
  );
  return {
    name: 'flush',
    ...buildContainerDefaults(resource, 'redis'),
    ...REPORT_ERRORS,
    command: ['sh', '-euc', script, 'flush', ...hosts],
    volumeMounts: [mountSecrets()],
  };
}

const getLocation = ({ location, claimName }: ArchiveSpec): string =>
  claimName === undefined ? location : `${ARCHIVE_MOUNT.mountPath}/${location}`;

function buildCliContainer(
  resource: Undermoon,
  { caSecret, claimName, credentialsSecret, endpoint, region }: ArchiveSpec,
  name: 'init' | 'archiver' | 'restore' | 'standby',
): Json {
  const isAdmin = name !== 'archiver';
  const hasTls = resource.spec.tls !== undefined;
  const brokers = brokerAddresses(resource).map((one) => `${hasTls ? 'https' : 'http'}://${one}`);
  const variables = {
    UNDERMOON_BROKER: brokers.join(','),
    UNDERMOON_BROKER_TOKEN_FILE: isAdmin ? getSecretPath('broker-token') : TOKEN_FILE,
    ...(isAdmin && { UNDERMOON_CONTROL_PASSWORD_FILE: getSecretPath('control-password') }),
    UNDERMOON_BACKEND_PASSWORD_FILE: getSecretPath('redis-password'),
    UNDERMOON_BACKEND_TLS: `${hasTls}`,
    UNDERMOON_BACKUP_KEY_FILE: `${KEY_MOUNT.mountPath}/key`,
    ...buildTlsVariables(resource),
    ...(endpoint !== undefined && { AWS_ENDPOINT_URL_S3: endpoint }),
    ...(caSecret !== undefined && { AWS_CA_BUNDLE: `${CA_MOUNT.mountPath}/ca.crt` }),
    ...(region !== undefined && { AWS_REGION: region }),
  };
  const archiveMount = { ...ARCHIVE_MOUNT, ...(name === 'restore' && { readOnly: true }) };
  return {
    name,
    ...buildContainerDefaults(resource, 'backup'),
    ...REPORT_ERRORS,
    env: Object.entries(variables).map(([key, value]) => ({ name: key, value })),
    envFrom: credentialsSecret === undefined ? [] : [{ secretRef: { name: credentialsSecret } }],
    volumeMounts: [
      isAdmin ? mountSecrets(ADMIN_VOLUME) : mountSecrets(),
      KEY_MOUNT,
      SHARED_MOUNT,
      ...(caSecret === undefined ? [] : [CA_MOUNT]),
      ...(claimName === undefined ? [] : [archiveMount]),
    ],
  };
}

function buildTemplate(
  resource: Undermoon,
  { keySecret, caSecret, claimName, serviceAccountName = 'default' }: ArchiveSpec,
  component: 'backup' | 'restore' | 'standby',
  fields: Json,
): Json {
  const key = { secret: { name: keySecret, items: [{ key: 'key', path: 'key' }] } };
  const ca = { secretName: caSecret, items: [{ key: 'ca.crt', path: 'ca.crt' }] };
  const claim = { name: ARCHIVE_MOUNT.name, persistentVolumeClaim: { claimName } };
  const admin = ['broker-token', 'control-password', 'redis-password'] as const;
  return {
    metadata: buildPodMetadata(resource, getSelector(resource, component)),
    spec: {
      ...buildPodDefaults(resource),
      affinity: resource.spec.affinity,
      serviceAccountName,
      // Workload identity mounts a token of its own.
      automountServiceAccountToken: false,
      volumes: [
        buildSecretVolume(resource, ['redis-password']),
        buildSecretVolume(resource, admin, ADMIN_VOLUME),
        { name: KEY_MOUNT.name, projected: { defaultMode: 0o440, sources: [key] } },
        { name: SHARED_MOUNT.name, emptyDir: component === 'backup' ? { medium: 'Memory' } : {} },
        ...(caSecret === undefined ? [] : [{ name: CA_MOUNT.name, secret: ca }]),
        ...(claimName === undefined ? [] : [claim]),
      ],
      ...fields,
    },
  };
}
