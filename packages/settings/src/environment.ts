import type { SettingDefinition } from './definition.ts';

/** Variables by name, as in `process.env`. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The settings found in the environment, by key, and the names of unknown `UNDERMOON_*` variables. */
export interface EnvironmentValues {
  readonly values: ReadonlyMap<string, { readonly name: string; readonly text: string }>;
  readonly unknown: readonly string[];
}

const PREFIX = 'UNDERMOON_';

/** Converts a key such as `backend_conn_num` to `UNDERMOON_BACKEND_CONN_NUM`. */
export function toVariableName(key: string): string {
  return PREFIX + key.toUpperCase();
}

// Kubernetes injects these variables into every pod in the namespace of a service named undermoon-*.
const SERVICE_LINK =
  /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$/;

// Variables of the start script and the `undermoon` CLI, which servers often inherit from the shell.
const IGNORED: ReadonlySet<string> = new Set([
  'UNDERMOON_NODE',
  'UNDERMOON_BROKER',
  'UNDERMOON_INSTALLATION',
  'UNDERMOON_BROKER_TOKEN_FILE',
  'UNDERMOON_BACKEND_PASSWORD_FILE',
  'UNDERMOON_ENGINE',
]);

/**
 * Reads a program's settings from the environment. Names are case-insensitive, and the uppercase spelling takes
 * precedence. Obsolete keys and Kubernetes service variables are ignored.
 */
export function readEnvironment(
  env: Environment,
  settings: ReadonlyMap<string, SettingDefinition>,
  obsolete: readonly string[],
): EnvironmentValues {
  const values = new Map<string, { name: string; text: string }>();
  const unknown: string[] = [];
  for (const name of Object.keys(env).toSorted()) {
    const text = env[name];
    const upper = name.toUpperCase();
    if (text === undefined || !upper.startsWith(PREFIX)) continue;
    const key = upper.slice(PREFIX.length).toLowerCase();
    if (settings.has(key)) {
      if (!values.has(key) || name === toVariableName(key)) values.set(key, { name, text });
    } else if (!obsolete.includes(key) && !IGNORED.has(upper) && !SERVICE_LINK.test(upper)) {
      unknown.push(name);
    }
  }
  return { values, unknown };
}
