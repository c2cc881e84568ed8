import { parseArgs } from 'node:util';

/** What the bench is told to do. */
export type BenchCommand =
  | {
      readonly kind: 'proxy';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
      readonly isWritten: boolean;
      readonly isBuilt: boolean;
    }
  | {
      readonly kind: 'compare';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly base: string;
      readonly isBuilt: boolean;
      readonly only: readonly string[];
    }
  | { readonly kind: 'guard' }
  | {
      readonly kind: 'failover';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly isWritten: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'durability';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly isWritten: boolean;
      readonly rounds: number;
    }
  | {
      readonly kind: 'migration';
      readonly isJson: boolean;
      readonly isWritten: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'scaling';
      readonly isJson: boolean;
      readonly isBuilt: boolean;
      readonly isWritten: boolean;
      readonly rounds: number;
      readonly only: readonly string[];
    }
  | {
      readonly kind: 'allocation';
      readonly isJson: boolean;
      readonly isQuick: boolean;
      readonly isBuilt: boolean;
      readonly only: readonly string[];
      /** Also print who allocates. */
      readonly hasSites: boolean;
    }
  | { readonly kind: 'help' };

export const USAGE = `\
pnpm bench proxy [--json] [--quick] [--rounds N] [--only NAME]... [--write] [--no-build]
  The proxy against direct Redis, nutcracker and Redis Cluster.
  --only NAME  the workload of that name, or all whose names begin so; may be given more than once
  --write      writes docs/internals/benchmarks.md
  --no-build   measures apps/undermoon-proxy/dist as it is
  Ends with 0 when all measured goals are met, 1 when some are missed, 3 when none is missed but some
  could not be told because the machine was disturbed.

pnpm bench failover [--json] [--rounds N] [--only NAME]... [--write] [--no-build]
  How long writes fail after a fault, and what clients notice of a planned move, beside Redis Cluster: 30 rounds of each
  fault unless told otherwise, about 40 minutes. Ends with 1 when a goal is missed.
  --only NAME  undermoon, redis-2000 or redis-15000; may be given more than once
  --write      writes the table into docs/operations/reliability.md

pnpm bench durability [--json] [--quick] [--rounds N] [--write] [--no-build]
  What writes cost that are acknowledged once the replica has them. Ends with 1 when the goal is missed.
  --write      writes the table into docs/internals/performance.md

pnpm bench migration [--json] [--quick] [--rounds N] [--only NAME]... [--write]
  Half the slots of a server moved to an empty one: undermoon beside the resharding of Redis Cluster and the atomic migration of
  Valkey, about 45 minutes. Ends with 1 when a goal is missed.
  --only NAME  undermoon, undermoon-fast, undermoon-valkey, old, reshard or valkey; small, large, mixed or busy; may be given more than once
  --write      writes the tables into docs/internals/benchmarks.md

pnpm bench scaling [--json] [--quick] [--rounds N] [--only NAME]... [--write] [--no-build]
  What 50 clients notice while a cluster gets twice as many proxies, about 45 minutes. Ends with 1 when a goal is missed.
  --only NAME  strings, half or hash (one of 1 GB)
  --write      writes the table into docs/internals/performance.md

pnpm bench compare --base REF [--json] [--quick] [--only NAME]... [--no-build]
  The proxy of this checkout against that of a commit. Ends with 0 when nothing is lost beyond the noise,
  1 when something is, 3 when the machine was too disturbed to tell.

pnpm bench guard
  A short comparison with the commit in tools/bench/baseline.json, or the one in UNDERMOON_BENCH_BASE.
  Exits with 0 for no regression, 1 for a regression, and 77 (skipped) if it could not judge.

pnpm bench allocation [--json] [--quick] [--only NAME]... [--where] [--no-build]
  What the proxy allocates and keeps over ten million requests (--quick: a tenth of that). Ends with 0 when
  that is within bounds, 1 when it is not.
  --where      also prints who allocates
`;

const OPTIONS = {
  json: { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
  rounds: { type: 'string' },
  only: { type: 'string', multiple: true },
  write: { type: 'boolean', default: false },
  'no-build': { type: 'boolean', default: false },
  base: { type: 'string' },
  where: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const;

const QUICK_ROUNDS = 3;
const ROUNDS = 5;
const FAILOVER_ROUNDS = 30;
const ROUNDS_MAX = 1000;

/** Reads the arguments. Throws with the usage when they make no sense. */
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
  if (rest.length > 0) throw new Error(`not understood: ${rest.join(' ')}\n\n${USAGE}`);
  if (kind === 'proxy') {
    const rounds = roundsOf(values.rounds, values.quick);
    return { kind, ...shared, rounds, isWritten: values.write };
  }
  if (kind === 'compare') {
    if (values.base === undefined) throw new Error(`compare needs --base\n\n${USAGE}`);
    return { kind, ...shared, base: values.base };
  }
  if (kind === 'guard') return { kind };
  if (kind === 'failover') {
    const { isJson, isBuilt, only } = shared;
    const rounds = values.rounds === undefined ? FAILOVER_ROUNDS : roundsOf(values.rounds, false);
    return { kind, isJson, isBuilt, only, rounds, isWritten: values.write };
  }
  if (kind === 'durability') {
    const { isJson, isQuick, isBuilt } = shared;
    const rounds = roundsOf(values.rounds, isQuick);
    return { kind, isJson, isBuilt, rounds, isWritten: values.write };
  }
  if (kind === 'migration') {
    const { isJson, isQuick, only } = shared;
    const rounds = roundsOf(values.rounds, isQuick);
    return { kind, isJson, only, rounds, isWritten: values.write };
  }
  if (kind === 'scaling') {
    const { isJson, isQuick, isBuilt, only } = shared;
    const rounds = roundsOf(values.rounds, isQuick);
    return { kind, isJson, isBuilt, only, rounds, isWritten: values.write };
  }
  if (kind === 'allocation') return { kind, ...shared, hasSites: values.where };
  throw new Error(
    `what to run: proxy, compare, guard, allocation, failover, durability, migration or scaling\n\n${USAGE}`,
  );
}

function roundsOf(text: string | undefined, isQuick: boolean): number {
  if (text === undefined) return isQuick ? QUICK_ROUNDS : ROUNDS;
  const rounds = Number(text);
  if (!Number.isInteger(rounds) || rounds < 1 || rounds > ROUNDS_MAX) {
    throw new Error(`--rounds must be a whole number from 1 to ${ROUNDS_MAX}`);
  }
  return rounds;
}
