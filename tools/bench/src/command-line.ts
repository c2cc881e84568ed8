import { parseArgs } from 'node:util';
import { chooseSeed } from '@undermoon/testkit';

const MIX_KINDS = ['mix', 'features', 'total', 'apps', 'fairness', 'threads'] as const;

/** Options of the benchmarks that use a `Testbed`. */
export interface MixCommand {
  readonly kind: (typeof MIX_KINDS)[number];
  readonly isBuilt: boolean;
  readonly rounds: number;
  /** Factor for the number of requests per sample. */
  readonly scale: number;
  readonly only: readonly string[];
  readonly variants: readonly string[];
}

/** A parsed command line. */
export type BenchCommand =
  | MixCommand
  | {
      readonly kind: 'proxy';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
      readonly isBuilt: boolean;
    }
  | {
      readonly kind: 'compare';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly base: string;
      /** `null` for the default. */
      readonly rounds: number | null;
      readonly isBuilt: boolean;
      readonly only: readonly string[];
    }
  | { readonly kind: 'guard'; readonly only: readonly string[] }
  | { readonly kind: 'idle'; readonly isBuilt: boolean; readonly only: readonly string[] }
  | {
      readonly kind: 'failover';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
      /** Number of clusters that run rounds concurrently, or `null` for the default of each subject. */
      readonly clusters: number | null;
      /** Duration of the `overload` row, or `null` to omit it. */
      readonly overloadMinutes: number | null;
      /** Duration of the `control-plane-down` row, or `null` to omit it. */
      readonly controlPlaneDownMinutes: number | null;
    }
  | {
      readonly kind: 'stalls';
      readonly isBuilt: boolean;
      readonly only: readonly string[];
      readonly seed: number;
      /** Number of short stalls. */
      readonly count: number;
      /** Time next to busy processes, which replaces the stalls, or `null`. */
      readonly busyMinutes: number | null;
    }
  | {
      readonly kind: 'size';
      readonly isBuilt: boolean;
      readonly only: readonly string[];
      readonly rounds: number;
      readonly megabytes: number;
      readonly minutes: number;
    }
  | {
      readonly kind: 'durability';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly rounds: number;
    }
  | {
      readonly kind: 'migration';
      readonly isJson: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'scaling';
      readonly isQuick: boolean;
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'backup';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
      readonly megabytes: number;
    }
  | {
      readonly kind: 'load';
      readonly isBuilt: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'allocation';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly isBuilt: boolean;
      readonly only: readonly string[];
      /** Also print allocation sites. */
      readonly hasSites: boolean;
    }
  | { readonly kind: 'help' };

export const USAGE = `\
pnpm bench proxy [--json] [--quick] [--rounds N] [--only NAME]... [--no-build]
  Compares the proxy with direct Redis, nutcracker, stunnel and Redis Cluster.
  --only NAME  run workloads with this name or prefix, such as get-64, upstream, acl, plugins or tls (repeatable)
  --no-build   measure the existing apps/undermoon-proxy/dist
  Exits with 0 if all measured goals are met, 1 if any is missed, and 3 if none is missed but some are inconclusive.

pnpm bench mix|features|total|apps [--rounds N] [--scale X] [--only NAME]... [--variant NAME]... [--no-build]
  Benchmarks with four shards on Valkey 9. Exits with 1 for a regression or an error.
  mix             proxy CPU time for common commands: upstream mode, the standalone port and nutcracker
  features        CPU time and memory of the proxy and the servers with database 1, a tenant, an ACL user and TLS
  total           CPU time of proxies and servers, compared with Valkey Cluster without a proxy
  apps            BullMQ and a cache on the standalone port, compared with one server
  --scale X       factor for the number of requests per sample (default: 1, or 0.4 for features)
  --only NAME     rows with this name or prefix, such as get-p16, mget, eval, multi or bullmq (repeatable)
  --variant NAME  for features: database, acl, acl-database, tenant, tenant-database or tls (repeatable)

pnpm bench fairness [--rounds N] [--scale X] [--only NAME]... [--no-build]
  Measures how long a client waits for the work of others, compared with a plain server and nutcracker.
  Takes about 5 minutes. Exits with 1 for a regression or an error.
  --scale X    factor for the length of the jobs (default: 1, which is 1,000 slow commands or 50,000 GETs each)
  --only NAME  batch (four jobs of slow commands), link-batch (the same with a 2 ms round trip to the server),
               link-get (one deep pipeline over that link) or stall (another shard stalls); repeatable

pnpm bench threads [--rounds N] [--scale X] [--only NAME]... [--variant NAME]... [--no-build]
  Measures the CPU time per request and the busiest thread's share with 1, 2 and 4 threads.
  --only NAME     rows with this name or prefix, such as get, set-c48-p16 or get-c4-p1 (repeatable)
  --variant NAME  plain or tls

pnpm bench idle [--only NAME]... [--no-build]
  Measures the CPU time of each kind of process without clients. Takes about 5 minutes. Exits with 1 for a regression or an error.
  --only NAME  3 or 30 (proxies), 1000 (stand-ins for proxies) or valkey (a Valkey Cluster); repeatable
               Only on request: hosts-3, hosts-16 or shards-48 (on three hosts), which report the descriptors and CPU time
               per proxy, before and after standalone clients of every proxy have used every shard

pnpm bench failover [--json] [--rounds N] [--only NAME]... [--clusters N] [--no-build]
                    [--overload MINUTES] [--control-plane-down MINUTES]
  Measures the write outage and the lost writes after a fault, and the impact of a planned switchover, compared with Redis Cluster.
  The default is 30 rounds per row. Exits with 1 if a goal is missed, and 77 without network namespaces.
  --only NAME   a subject (undermoon, undermoon-async, redis-5000, and only on request redis-15000 and undermoon-leader, whose failed host
                also has the leaders of the brokers and of etcd) or a row (host-killed, host-frozen, host-partitioned,
                host-cut-off, redis-killed, replica-lost, planned); repeatable
  --clusters N  clusters that run rounds concurrently (default: 1 of undermoon, 6 of Redis Cluster)
  --overload MINUTES            write while 10 busy loops per core run
  --control-plane-down MINUTES  write while the broker and the coordinators are down
                With either of these two, other rows run only if --only names them.

pnpm bench stalls [--count N] [--seed N] [--only NAME]... [--busy MINUTES] [--no-build]
  Stalls processes, hosts and links with default settings, compared with Valkey Cluster.
  Exits with 1 if a short stall costs more than latency, and 77 without network namespaces, etcd or Valkey.
  --count N       stalls of 0.3 to 4 s (default: 100), in addition to some slow commands and one stall of 30 s
  --only NAME     a subject (undermoon, valkey-15000, valkey-5000), a cluster (three-brokers, one-replica, two-replicas),
                  a durability mode, a kind (proxy, master, replica, broker, etcd, coordinator, host, link, network,
                  command, long), or an operation for every short stall to interrupt (drain, scale); repeatable
  --busy MINUTES  instead of stalls, run one cluster with three brokers on etcd next to eight busy processes

pnpm bench size [--only NAME]... [--megabytes N] [--rounds N] [--minutes N] [--no-build]
  Runs large clusters with default settings. Exits with 1 if a goal is missed, and 77 without Valkey or enough memory.
  --only NAME    data (repair and scaling of large shards), shards (drains and failovers with 3 and 48 shards),
                 sessions (leaks), or undermoon to leave out Valkey Cluster, and so the limit on a drain; repeatable
  --megabytes N  data per shard (default: 2000)
  --minutes N    duration of the sessions (default: 20)

pnpm bench durability [--json] [--quick] [--rounds N] [--no-build]
  Measures the cost of acknowledging writes only after they are replicated. Exits with 1 if the goal is missed.

pnpm bench migration [--json] [--quick] [--rounds N] [--only NAME]...
  Migrates half the slots of a server to an empty one, compared with Redis Cluster resharding and Valkey's atomic
  slot migration. Takes about 45 minutes. Exits with 1 for a regression or an error.
  --only NAME  a subject (undermoon, undermoon-fast, undermoon-valkey, reshard, valkey)
               or a data set (small, large, mixed, busy); repeatable

pnpm bench scaling [--json] [--quick] [--rounds N] [--only NAME]... [--no-build]
  Measures the impact on 50 clients while a cluster doubles in size. Takes about 45 minutes.
  Exits with 1 for a regression or an error.
  --only NAME  strings, half (half the load), hash (a 1 GB hash), or a comparison with Valkey: idle (no clients,
               CPU time per process) or steady (3,000 commands per second); with --quick, these use 196,608 keys

pnpm bench backup [--json] [--quick] [--rounds N] [--megabytes N] [--only NAME]... [--no-build]
  Measures continuous backup. Exits with 1 if a goal is missed.
  --megabytes N  size of the data (default: 1000)
  --only NAME    archiver (its CPU and memory, and the clients' p99), loss (writes lost when every process is killed)
                 or export (with and without a log to replay); repeatable

pnpm bench load [--quick] [--rounds N] [--only NAME]... [--no-build]
  Compares an import of an RDB file and a restore with one server that loads the file. Exits with 1 if a goal is missed.
  --only NAME  strings, expiring, json, hashes, sorted-sets or large; repeatable

pnpm bench compare --base REF [--json] [--quick] [--rounds N] [--only NAME]... [--no-build]
  Compares the proxy in the working tree with a commit.
  --rounds N   default: 15, or 9 with --quick; fewer than 6 are always inconclusive
  --only NAME  workloads with this name or prefix (repeatable). These use a master with a replica:
               replicated- or async-, followed by get, set or mixed, and -p1 or -p16 for the pipeline depth
  Exits with 0 for no regression, 1 for a regression, and 3 if the result is inconclusive.

pnpm bench guard [--only NAME]...
  Counts the proxy's instructions and system calls per request with valgrind, also on a busy machine, and compares
  them with those of the commit in tools/bench/baseline.json, or in UNDERMOON_BENCH_BASE.
  --only NAME  workloads with this name or prefix, such as cluster, eight-shards or upstream-get (repeatable)
  Exits with 0 for no regression, 1 for a regression, and 77 (skipped) if it could not judge.

pnpm bench allocation [--json] [--quick] [--only NAME]... [--where] [--no-build]
  Measures the memory that the proxy allocates and retains over ten million requests (--quick: one million).
  Exits with 1 if a limit is exceeded.
  --where      also print allocation sites
`;

const OPTIONS = {
  json: { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
  rounds: { type: 'string' },
  only: { type: 'string', multiple: true },
  'no-build': { type: 'boolean', default: false },
  scale: { type: 'string' },
  variant: { type: 'string', multiple: true },
  base: { type: 'string' },
  clusters: { type: 'string' },
  megabytes: { type: 'string' },
  minutes: { type: 'string' },
  count: { type: 'string' },
  seed: { type: 'string' },
  busy: { type: 'string' },
  overload: { type: 'string' },
  'control-plane-down': { type: 'string' },
  where: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const;

const QUICK_ROUNDS = 3;
const ROUNDS = 5;
const FAILOVER_ROUNDS = 30;
const STALL_COUNT = 100;
const SHARD_MEGABYTES = 2000;
const SESSION_MINUTES = 20;
const BACKUP_MEGABYTES = 1000;
/** `features` has seven subjects per row, so its samples are shorter. */
const FEATURES_SCALE = 0.4;
const ROUNDS_MAX = 1000;

/** Parses the command line. Throws if it is invalid. */
export function parseCommandLine(argv: readonly string[]): BenchCommand {
  const { values, positionals } = parseArgs({
    args: [...argv],
    options: OPTIONS,
    allowPositionals: true,
  });
  const [kind, ...rest] = positionals;
  if (values.help) return { kind: 'help' };
  const shared = {
    isJson: values.json,
    isQuick: values.quick,
    only: values.only ?? [],
    isBuilt: !values['no-build'],
  };
  if (rest.length > 0) throw new Error(`unexpected arguments: ${rest.join(' ')}\n\n${USAGE}`);
  const { isJson, isBuilt, only } = shared;
  const rounds = parseRounds(values.rounds, values.quick);
  if (kind === 'proxy') return { kind, ...shared, rounds };
  const mixKind = MIX_KINDS.find((name) => name === kind);
  if (mixKind !== undefined) {
    if (isJson) throw new Error(`${kind} does not support --json`);
    const scale =
      parsePositive('scale', values.scale) ?? (kind === 'features' ? FEATURES_SCALE : 1);
    return { kind: mixKind, isBuilt, only, rounds, scale, variants: values.variant ?? [] };
  }
  if (kind === 'compare') {
    if (values.base === undefined) throw new Error(`compare needs --base\n\n${USAGE}`);
    return {
      kind,
      ...shared,
      base: values.base,
      rounds: values.rounds === undefined ? null : rounds,
    };
  }
  if (kind === 'guard') return { kind, only };
  if (kind === 'idle') {
    if (isJson) throw new Error('idle does not support --json');
    return { kind, isBuilt, only };
  }
  if (kind === 'failover') {
    return {
      kind,
      isJson,
      isBuilt,
      only,
      rounds: values.rounds === undefined ? FAILOVER_ROUNDS : rounds,
      clusters: parsePositive('clusters', values.clusters),
      overloadMinutes: parsePositive('overload', values.overload),
      controlPlaneDownMinutes: parsePositive('control-plane-down', values['control-plane-down']),
    };
  }
  if (kind === 'stalls') {
    if (isJson) throw new Error('stalls does not support --json');
    const count = parsePositive('count', values.count) ?? STALL_COUNT;
    const busyMinutes = parsePositive('busy', values.busy);
    return { kind, isBuilt, only, count, busyMinutes, seed: chooseSeed(values.seed) };
  }
  if (kind === 'size') {
    const megabytes = parsePositive('megabytes', values.megabytes) ?? SHARD_MEGABYTES;
    const minutes = parsePositive('minutes', values.minutes) ?? SESSION_MINUTES;
    return { kind, isBuilt, only, rounds, megabytes, minutes };
  }
  if (kind === 'durability') return { kind, isJson, isBuilt, rounds };
  if (kind === 'migration') return { kind, isJson, only, rounds };
  if (kind === 'scaling') return { kind, isQuick: values.quick, isJson, isBuilt, only, rounds };
  if (kind === 'backup') {
    const megabytes = parsePositive('megabytes', values.megabytes) ?? BACKUP_MEGABYTES;
    return { kind, isJson, isBuilt, only, megabytes, rounds };
  }
  if (kind === 'load') {
    if (isJson) throw new Error('load does not support --json');
    return { kind, isBuilt, only, rounds };
  }
  if (kind === 'allocation') return { kind, ...shared, hasSites: values.where };
  throw new Error(
    `expected a subcommand: ${MIX_KINDS.join(', ')}, idle, proxy, compare, guard, allocation, failover, stalls, size, durability, migration, scaling, backup or load\n\n${USAGE}`,
  );
}

function parseRounds(text: string | undefined, isQuick: boolean): number {
  if (text === undefined) return isQuick ? QUICK_ROUNDS : ROUNDS;
  const rounds = Number(text);
  if (!Number.isInteger(rounds) || rounds < 1 || rounds > ROUNDS_MAX) {
    throw new Error(`--rounds must be an integer from 1 to ${ROUNDS_MAX}`);
  }
  return rounds;
}

function parsePositive(name: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  if (!(Number(text) > 0)) throw new Error(`--${name} must be a number above 0`);
  return Number(text);
}
