import { randomBytes } from 'node:crypto';
import { describeNewerData } from '@undermoon/cluster-meta';
import type { Engine } from '@undermoon/runtime/node';

import { createAuthority, crossSign, type Certificate } from './certificates.ts';
import { refuse } from './errors.ts';
import type { ReferenceSize, Size } from './sizing.ts';

/** Each one is part of every TLS handshake and of a join token's payload, which is limited to 16 KiB. */
const CROSS_CERTIFICATES_MAX = 4;

/** What a rotation replaces. */
export interface Credentials {
  readonly ca: Certificate;
  /** Links `ca` to its last predecessors, so that applications that trust an older CA keep working. */
  readonly crossCertificates: string;
  readonly etcdCa: Certificate;
  readonly controlPassword: string;
  readonly redisPassword: string;
  readonly brokerToken: string;
}

/** What all machines of a cluster share. */
export interface Bundle {
  /** Absent in this release. A newer one sets it, from 2 on, once machines have state that must not be ignored. */
  readonly format?: number;
  readonly cluster: string;
  /** What `init` asked for. The cluster gets there as machines join, unless an operator changes it. */
  readonly replicas: number;
  readonly durability: string;
  readonly sharding?: boolean | undefined;
  readonly reference: ReferenceSize;
  /** People keep copies of these two, so a rotation leaves them alone. */
  readonly password: string;
  readonly backupKey: string;
  readonly credentials: Credentials;
}

/** The arguments of the backup service. */
export interface BackupService {
  /** An absolute directory or `s3://bucket/prefix`. */
  readonly location: string;
  /** The retention period, such as `7d`. Default: nothing is deleted. */
  readonly keep?: string | undefined;
  /** The value of `--snapshot-from`. Default: `auto`. */
  readonly snapshotFrom?: 'auto' | 'master' | 'replica' | undefined;
  /** The time between uploads, such as `200ms` for a standby. Default: `10s`. */
  readonly uploadInterval?: string | undefined;
  /** The `AWS_*` variables for S3. The file that `AWS_CA_BUNDLE` names is copied. */
  readonly env?: Readonly<Record<string, string>> | undefined;
}

/** The arguments of the standby service. `location` is the archive of the primary. */
export interface StandbyService extends Pick<BackupService, 'location' | 'env'> {}

export interface Programs {
  /** The directory in /opt/undermoon that the units run. */
  readonly release: string;
  readonly engine: Engine;
  readonly etcd: string;
}

/**
 * The content of machine.json, from which every other file is derived. Adjacent versions read each other's state, so
 * new fields must be optional.
 */
export interface MachineState extends Programs {
  readonly address: string;
  readonly bundle: Bundle;
  /** Its `maxMemoryBytes` lasts only until the proxy applies the cluster's settings. */
  readonly size: Size & { readonly threads: number };
  /** The addresses of etcd's voting members, as last seen. */
  readonly controlMachines: readonly string[];
  /** The cluster's DNS names, as last seen in etcd. */
  readonly dnsNames?: readonly string[] | undefined;
  /** The members with which this machine's etcd member first started. Absent if it has none. */
  readonly etcdPeers?: readonly string[] | undefined;
  /** etcd may bootstrap a cluster. Cleared after its first start, so that a lost disk cannot lead to a second one. */
  readonly bootstrapsEtcd?: boolean | undefined;
  /** Present until `init` or `join` has finished. */
  readonly joining?:
    | {
        readonly createsCluster?: boolean;
        readonly lowersMaxMemory?: boolean;
        /** An earlier machine with this address was drained, and the join has not ended that drain yet. */
        readonly inheritsDrain?: boolean;
      }
    | undefined;
  /** Present until a change of address has finished: the addresses that etcd or the broker may still have. */
  readonly formerAddresses?: readonly string[] | undefined;
  /** A rolling restart has begun here and not finished, so this machine may be why the cluster is unhealthy. */
  readonly isRestarting?: boolean | undefined;
  /** The release that ran before the last upgrade to another. It is kept, and older ones are deleted. */
  readonly previousRelease?: string | undefined;
  readonly backup?: BackupService | undefined;
  readonly standby?: StandbyService | undefined;
  readonly rotation?: Rotation | undefined;
}

export interface Rotation {
  readonly token: string;
  readonly next: Credentials;
  /** An index into the phases in rotate.ts. */
  readonly phase: number;
}

/** The index of the last phase in rotate.ts. */
export const LAST_PHASE = 8;

/** Refuses a state or a join token from which only a newer release can derive the machine's files. */
export function checkReadable(
  what: string,
  { bundle, rotation }: Pick<MachineState, 'bundle' | 'rotation'>,
): void {
  const { format = 1 } = bundle;
  const phase = rotation?.phase ?? 0;
  if (format === 1 && phase <= LAST_PHASE) return;
  const reason = format === 1 ? `rotation phase ${phase}` : `format ${format}`;
  refuse(`${describeNewerData(what, reason)}. Nothing was changed. Use that release`);
}

export function generateSecret(bytes = 24): string {
  return randomBytes(bytes).toString('hex');
}

export async function generateCredentials(previous?: Credentials): Promise<Credentials> {
  const ca = await createAuthority('undermoon CA');
  const chain = previous ? (await crossSign(previous.ca, ca)) + previous.crossCertificates : '';
  return {
    ca,
    crossCertificates: chain.split(/(?=-----BEGIN)/, CROSS_CERTIFICATES_MAX).join(''),
    etcdCa: await createAuthority('undermoon etcd CA'),
    controlPassword: generateSecret(),
    redisPassword: generateSecret(),
    brokerToken: generateSecret(),
  };
}

/** Lists the credentials whose CAs or secrets a machine accepts. It uses those of the first entry itself. */
export function listAccepted(
  { bundle, rotation }: Pick<MachineState, 'bundle' | 'rotation'>,
  kind: 'authorities' | 'secrets',
): readonly [Credentials, ...Credentials[]] {
  // Each kind takes three phases: accept the new, use the new, drop the old.
  const step = (rotation?.phase ?? 0) - (kind === 'secrets' ? 3 : 0);
  if (rotation === undefined || step < 1) return [bundle.credentials];
  if (step === 1) return [bundle.credentials, rotation.next];
  return step === 2 ? [rotation.next, bundle.credentials] : [rotation.next];
}
