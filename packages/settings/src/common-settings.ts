import type { EnumSetting, IntSetting, Program, SettingDefinition } from './definition.ts';

const LOG_LEVELS = ['error', 'warn', 'info', 'debug'] as const;

/** The definition of `log_level`. */
export interface LogLevelSetting extends EnumSetting {
  readonly values: readonly ['error', 'warn', 'info', 'debug'];
}

/** Settings that all programs share. */
export const COMMON_SETTINGS: {
  readonly log_level: LogLevelSetting;
  readonly shutdown_timeout_ms: IntSetting & { readonly default: number };
  readonly watchdog_timeout_ms: IntSetting & { readonly default: number };
} = {
  log_level: {
    type: 'enum',
    group: 'Process',
    default: 'info',
    values: LOG_LEVELS,
    doc: 'Minimum level of the JSON log lines written to stderr. `RUST_LOG` is also accepted; its most verbose level applies.',
    alias: { variable: 'RUST_LOG', parse: parseRustLogLevel },
  },
  shutdown_timeout_ms: {
    type: 'int',
    group: 'Process',
    default: 5000,
    min: 0,
    max: 3_600_000,
    unit: 'milliseconds',
    doc: 'Maximum time to wait for in-flight work during shutdown.',
  },
  watchdog_timeout_ms: {
    type: 'int',
    group: 'Process',
    default: 0,
    min: 0,
    max: 3_600_000,
    unit: 'milliseconds',
    doc: 'Kills the process if it hangs for this long (at least 5000), so that its supervisor restarts it. 0 turns that off. Needs Bash, and has no effect on the first process of a container.',
  },
};

/** Returns all settings of a program by key: its own, followed by the common ones. */
export function getAllSettings(program: Program): ReadonlyMap<string, SettingDefinition> {
  return new Map<string, SettingDefinition>([
    ...Object.entries(program.settings),
    ...Object.entries(COMMON_SETTINGS),
  ]);
}

const RUST_LEVELS: ReadonlyMap<string, (typeof LOG_LEVELS)[number]> = new Map([
  ['off', 'error'],
  ['error', 'error'],
  ['warn', 'warn'],
  ['info', 'info'],
  ['debug', 'debug'],
  ['trace', 'debug'],
]);

/**
 * Returns the most verbose level in a `RUST_LOG` filter such as `undermoon=info,server_proxy=debug`, or `null` if
 * it has none. Targets are ignored.
 */
function parseRustLogLevel(filter: string): string | null {
  let most = -1;
  for (const directive of filter.split(',')) {
    const word = directive.slice(directive.lastIndexOf('=') + 1);
    const level = RUST_LEVELS.get(word.trim().toLowerCase());
    if (level !== undefined) most = Math.max(most, LOG_LEVELS.indexOf(level));
  }
  return LOG_LEVELS[most] ?? null;
}
