import path from 'node:path';

import {
  CLIENT_PORTS,
  deriveRedisSettings,
  formatRedisFlags,
  getAddressPort,
  parseMemorySize,
} from '@undermoon/cluster-meta';

import type { ChildSpec, ProcessKind } from './child.ts';
import { toRedisPortSettings, toSecuritySettings, type CredentialFiles } from './credentials.ts';
import type { Engine } from './engine.ts';
import type { ProgramSettings } from './local-process.ts';
import type { ClusterSettings } from './options.ts';
import type { ClusterPlan, PlannedProcess, PlannedProxy } from './plan.ts';
import { resolveProgram } from './programs.ts';
import type { RunDirectory } from './run-directory.ts';
import { formatCleanRunArgs } from './run-ids.ts';

/** Builds the command line of one process. `overrides` take precedence over all other settings. */
export type BuildSpec = (overrides: ProgramSettings) => ChildSpec;

/** Creates the `BuildSpec` of each process in a plan. */
export interface SpecFactory {
  broker(): BuildSpec;
  coordinator(planned: PlannedProcess): BuildSpec;
  proxy(planned: PlannedProxy): BuildSpec;
  redis(planned: PlannedProcess): BuildSpec;
}

/** Inputs shared by all processes of a cluster. */
export interface SpecContext {
  readonly plan: ClusterPlan;
  readonly directory: RunDirectory;
  readonly engine: Engine;
  readonly settings: ClusterSettings;
  /** The path and the arguments of each module that the Redis servers load. */
  readonly modules: readonly (readonly string[])[];
  readonly credentialFiles: CredentialFiles | null;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** @throws LocalClusterError PROGRAM_MISSING */
export function createSpecFactory(context: SpecContext): SpecFactory {
  const { plan, directory, engine, settings, credentialFiles } = context;
  const security = credentialFiles === null ? {} : toSecuritySettings(credentialFiles);
  const env = withoutSettings(context.env);
  const files = resolvePrograms();
  const common = (kind: ProcessKind, { name, address, metricsAddress }: PlannedProcess) => ({
    kind,
    name,
    address,
    metricsAddress,
    logFile: path.join(directory.logs, `${name}.log`),
    env,
  });
  const program =
    (kind: keyof typeof files, planned: PlannedProcess, own: ProgramSettings): BuildSpec =>
    (overrides) => {
      const all = {
        ...(kind !== 'coordinator' && { address: planned.address }),
        ...(planned.metricsAddress && { metrics_address: planned.metricsAddress }),
        ...own,
        ...security[kind],
        ...settings[kind],
        ...overrides,
      };
      const { flags, variables } = formatSettings(all);
      return {
        ...common(kind, planned),
        env: { ...env, ...variables },
        file: process.execPath,
        args: [files[kind], '--json', '--exit-with-parent', ...flags],
        cwd: directory.path,
        printsReady: true,
      };
    };
  return {
    broker: () =>
      program('broker', plan.broker, {
        installation: 'up',
        storage_type: 'file',
        meta_filename: path.join(directory.createDataDirectory('broker'), 'metadata.json'),
      }),
    coordinator: (planned) =>
      program('coordinator', planned, {
        broker_address: plan.broker.address,
        reporter_id: planned.name,
      }),
    proxy: (planned) =>
      program('proxy', planned, {
        announce_address: planned.address,
        ...Object.fromEntries(
          CLIENT_PORTS.map((name) => [`${name}_address`, planned[`${name}Address`]]),
        ),
        ...(planned.readyAddress === null ? {} : { ready_address: planned.readyAddress }),
      }),
    redis: (planned) => (overrides) => {
      const dir = directory.createDataDirectory(planned.name);
      return {
        ...common('redis', planned),
        file: engine.file,
        argv0: engine.argv0,
        args: formatRedisArgs(context, planned, dir, overrides),
        cwd: dir,
        printsReady: false,
      };
    },
  };
}

function resolvePrograms(): Readonly<Record<'broker' | 'coordinator' | 'proxy', string>> {
  return {
    broker: resolveProgram('undermoon-broker'),
    coordinator: resolveProgram('undermoon-coordinator'),
    proxy: resolveProgram('undermoon-proxy'),
  };
}

/** Secrets go in the environment, because other users can read command lines. */
function formatSettings(settings: ProgramSettings): {
  flags: string[];
  variables: Record<string, string>;
} {
  const flags: string[] = [];
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(settings)) {
    if (/(?:password|token)$/.test(name))
      variables[`UNDERMOON_${name.toUpperCase()}`] = String(value);
    else flags.push(`--${name.replaceAll('_', '-')}=${value}`);
  }
  return { flags, variables };
}

function formatRedisArgs(
  { plan, settings, modules, credentialFiles, engine }: SpecContext,
  { address }: PlannedProcess,
  dir: string,
  overrides: ProgramSettings,
): string[] {
  const ports = toRedisPortSettings(getAddressPort(address), credentialFiles);
  const own = { ...ports, bind: plan.host, dir };
  const given = { ...settings.redis, ...overrides };
  const release = Number(/\d+\.\d+/.exec(engine.version)?.[0] ?? Infinity);
  const maxMemoryBytes = parseMemorySize(String(given['maxmemory'])) ?? 0;
  const derived = deriveRedisSettings({ isPersistent: false, maxMemoryBytes, release });
  // The last flag wins, and an output limit for another class of clients leaves that for replicas in place.
  const flags = [...formatRedisFlags(derived), ...formatRedisFlags({ ...own, ...given })];
  flags.push(...modules.flatMap((args) => ['--loadmodule', ...args]));
  if (given['appendfsync'] === 'always') flags.push(...formatCleanRunArgs(dir));
  return credentialFiles === null ? flags : [credentialFiles.redisConfig, ...flags];
}

// Variables meant for the caller's own proxies and brokers must not configure this cluster.
function withoutSettings(env: SpecContext['env']): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const [name, value] of Object.entries(env)) {
    const isSetting = name.toUpperCase().startsWith('UNDERMOON_') || name === 'RUST_LOG';
    if (value !== undefined && !isSetting) kept[name] = value;
  }
  return kept;
}
