// Problems are created with the fix for an installation by hand. Every one of them then passes `adaptFixes`.

import {
  formatEdit,
  getInstructions,
  type InstallationState,
  type Instructions,
} from './installation.ts';
import type { ProblemCode } from './problem-codes.ts';
import type { Problem } from './problem.ts';
import { getShape } from './shards.ts';

type Fixes = Partial<Record<ProblemCode, (problem: Problem) => string>>;

/** Rewrites the fixes of some problems, so that every command in them can be run in this installation. */
export function adaptFixes(problems: readonly Problem[], state: InstallationState): Problem[] {
  const how = getInstructions(state);
  const fixes = listFixes(how, state);
  const fallback =
    how.kind === 'kubernetes' ? how.addSpare : `check the broker's log${how.log('broker')}`;
  return problems.map((problem) => {
    const text = fixes[problem.code]?.(problem) ?? problem.fix;
    const usable = text.split('. ').filter((each) => !how.unavailable.test(each));
    const fix = usable.join('. ') || `If this lasts, ${fallback}`;
    return { ...problem, fix: fix.replaceAll(/(?<=")undermoon(?= )/g, how.cli) };
  });
}

function listFixes(how: Instructions, state: InstallationState): Fixes {
  if (how.kind === 'manual' || how.kind === 'up') return {};
  const common = listManagedFixes(how);
  if (how.kind === 'machines') return { ...common, ...listMachineFixes(how) };
  if (how.kind === 'compose') return { ...common, ...listComposeFixes(how) };
  return { ...common, ...listKubernetesFixes(how, state) };
}

function listManagedFixes(how: Instructions): Fixes {
  const { start, log, configure, addSpare } = how;
  const startMember =
    (kind: 'etcd' | 'broker' | 'coordinator') =>
    ({ subject }: Problem): string =>
      `Start it${start(kind, subject)}, or restore connectivity. Check its log${log(kind, subject)}`;
  const startBrokers = `Start the brokers${start('broker')}, or restore their storage or connectivity. Check their logs${log('broker')}`;
  return {
    BROKER_NOT_READY: () => `Restore the broker's storage. Read the details${log('broker')}`,
    BROKER_UNREACHABLE: () => startBrokers,
    SLOTS_DOWN: () => startBrokers,
    NO_COORDINATOR: () =>
      `Start the coordinators${start('coordinator')}. Check their logs${log('coordinator')}`,
    ETCD_MEMBER_DOWN: startMember('etcd'),
    BROKER_DOWN: startMember('broker'),
    COORDINATOR_DOWN: startMember('coordinator'),
    NO_SPARE: () => `To get one, ${addSpare}`,
    CLIENTS_HIGH: ({ subject }) => {
      const name = how.kind === 'kubernetes' ? 'clients_max' : 'UNDERMOON_CLIENTS_MAX';
      const apply =
        how.kind === 'machines' ? ` and restart it${how.restart('proxy', subject)}` : '';
      return `Use fewer connections, or raise ${name}${configure('proxy')}${apply}`;
    },
    BACKUP_STALE: () =>
      `Check the archiver's log${log('backup')}. If it is not running, start it${start('backup')}`,
  };
}

function listMachineFixes(how: Instructions): Fixes {
  const { addSpare, configure, restart } = how;
  const member = (problem: Problem): string =>
    `${listManagedFixes(how)[problem.code]?.(problem)}. If it is gone for good, ${how.remove(problem.subject)}, and ${addSpare}`;
  const upgrade = (): string =>
    'Run "undermoon machine upgrade <archive>" with the same version on all machines';
  const reconfigure = (change: string): string =>
    `${change}${configure('redis')}. Then, on one machine after another, run "undermoon proxy drain <address>", restart each server with "systemctl restart undermoon-redis@<port>", and run "undermoon proxy undrain <address>"`;
  const move = ({ subject }: Problem): string =>
    `On other hardware, ${addSpare}. Then ${how.remove(subject)}`;
  return {
    ETCD_MEMBER_DOWN: member,
    BROKER_DOWN: member,
    COORDINATOR_DOWN: member,
    SINGLE_BROKER: () => `Until there are three, ${addSpare}`,
    BROKERS_SHARE_HOST: () => `Until there are three, ${addSpare}`,
    SHARD_ON_ONE_HOST: move,
    CLOCK_SKEW: ({ fix }) => `${fix}: run "timedatectl set-ntp true" on it`,
    PROXY_VERSIONS_DIFFER: upgrade,
    REDIS_VERSIONS_DIFFER: upgrade,
    NO_PERSISTENCE: () => reconfigure('Remove "appendonly no"'),
    SHARD_SETTINGS_DIFFER: ({ fix }) =>
      how.unavailable.test(fix) ? reconfigure('Use the same value on all machines') : fix,
    NO_BACKUP: () => 'Run "undermoon machine backup <location>"',
    CERTIFICATE_EXPIRES: () =>
      'Run "undermoon machine sync" on that machine, which renews its certificate. If the CA expires, run "undermoon machine rotate"',
    OPEN_FILES_LOW: ({ subject }) =>
      `Set LimitNOFILE=65536 with "systemctl edit undermoon-proxy", and restart it${restart('proxy', subject)}`,
  };
}

function listComposeFixes(how: Instructions): Fixes {
  const file = how.configure('proxy');
  const upgrade = (): string => `Use one image for all hosts${file}`;
  return {
    BACKUP_DAMAGED: ({ fix }) =>
      `A running archiver takes new snapshots by itself. "docker compose run --rm backup ${/undermoon backup verify [^"]+?(?= --key-file)/.exec(fix)?.[0] ?? 'undermoon backup verify <location>'}" names the objects and the newest intact point`,
    SINGLE_BROKER: () => `Start the others${how.start('broker')}`,
    PROXY_VERSIONS_DIFFER: upgrade,
    REDIS_VERSIONS_DIFFER: upgrade,
    NO_PERSISTENCE: () => `Give the Redis servers --appendonly yes${file}`,
    SHARD_SETTINGS_DIFFER: ({ fix }) =>
      how.unavailable.test(fix) ? `Give all Redis servers the same value${file}` : fix,
    NO_BACKUP: () =>
      'Run "docker volume create undermoon-backup" and "docker compose --profile backup up --detach"',
    OPEN_FILES_LOW: () => `Set ulimits.nofile of the proxies to 65536${file}`,
  };
}

function listKubernetesFixes(how: Instructions, state: InstallationState): Fixes {
  const [, namespace = '', name = ''] = state.installation?.split('/') ?? [];
  const edit = formatEdit(namespace, name);
  const change = (text: string) => (): string => text + edit;
  const wait = (): string => `If this lasts, ${how.addSpare}`;
  const grow = ({ cluster }: Problem): string => {
    const isChunks = cluster !== null && getShape(state, cluster).layout === 'chunks';
    return `Delete keys, or raise spec.maxMemory or spec.${isChunks ? 'chunkNumber' : 'shards'}${edit}`;
  };
  const spread =
    (domain: string) =>
    ({ subject }: Problem): string =>
      `Add a node${domain}, and set spec.separateNodes to Required${edit}. A pod moves when it is deleted${how.restart('host', subject)}, unless its volume is local: then delete its claim too, while the shard's other pods are in sync`;
  return {
    METADATA_LOST: () =>
      `Do not delete the resource: the existing keys are still there. The operator registers the proxies again; "undermoon recover" shows what is still missing`,
    SERVER_NOT_EMPTY: ({ fix, subject }) =>
      `${fix}. To delete it, delete the pod's volume claim, and then the pod${how.restart('host', subject)}`,
    MEMORY_FULL: grow,
    MEMORY_HIGH: grow,
    ERROR_RATE_HIGH: (problem) => (how.unavailable.test(problem.fix) ? grow(problem) : problem.fix),
    NO_MAXMEMORY: change('Set spec.maxMemory'),
    MEMORY_OVERCOMMITTED: change('Use larger nodes, or lower spec.maxMemory'),
    REPLICA_MISSING: wait,
    SHAPE_UNFINISHED: wait,
    PROXY_VERSIONS_DIFFER: wait,
    REDIS_VERSIONS_DIFFER: wait,
    SHARD_SETTINGS_DIFFER: wait,
    SINGLE_BROKER: change('Set spec.brokers to 3'),
    BROKERS_SHARE_HOST: () => 'Add a node. The operator then moves a broker there',
    SHARD_ON_ONE_HOST: spread(''),
    SHARD_IN_ONE_ZONE: spread(' in another zone'),
    NO_PERSISTENCE: () =>
      `Set spec.backup${edit}, or move the data to a cluster with spec.persistence.enabled`,
    NO_BACKUP: change('Set spec.backup'),
    BACKUP_DAMAGED: () =>
      `Check the archiver's log${how.log('backup')}; it takes new snapshots by itself. To start a new backup, change spec.backup.location${edit}`,
    OPEN_FILES_LOW: () => "Raise the open file limit of the nodes' container runtime to 65536",
    LINK_DOWN: ({ fix }) => `${fix}. See also "kubectl -n ${namespace} describe networkpolicy"`,
    NO_TLS: change('Set spec.tls'),
    CERTIFICATE_EXPIRES: () =>
      'Renew the certificate in the Secret that spec.tls names; it is reloaded without a restart',
  };
}
