/** A resolved systemd service. */
export interface Service {
  readonly name: string;
  /** The program and its arguments. */
  readonly args: readonly string[];
  /** The variables of its `EnvironmentFile`. */
  readonly variables: ReadonlyMap<string, string>;
  /** Relative to /var/lib. Created before the service starts. */
  readonly stateDirectory: string | null;
}

/** Reads a file on the simulated machine. */
type ReadFile = (path: string) => string;

// These directives have no observable effect in the lab, which has no separate users, limits or restarts.
const IGNORED_DIRECTIVES = [
  'DynamicUser',
  'LimitNOFILE',
  'Restart',
  'RestartSec',
  'SupplementaryGroups',
];

/** Parses the unit that `systemctl start <name>` would start, expanding `%i` and environment variables. */
export function parseService(name: string, readFile: ReadFile): Service {
  const [, template = name, instance = ''] = /^(.+@)(.+)$/.exec(name) ?? [];
  const unit = readFile(`/etc/systemd/system/${template}.service`).replaceAll(/ \\\n +/g, ' ');
  const section = /^\[Service\]\n(?<lines>(?:[^[\n].*\n)*)/m.exec(unit)?.groups?.['lines'] ?? '';
  const settings = new Map(section.trimEnd().split('\n').map(parseSetting));
  const fill = (text: string): string => text.replaceAll('%i', instance);
  const variables = new Map(
    readFile(takeSetting(settings, 'EnvironmentFile')).trimEnd().split('\n').map(parseSetting),
  );
  const args = fill(takeSetting(settings, 'ExecStart'))
    .replaceAll(/\$\{(\w+)\}/g, (_, variable: string) => takeSetting(variables, variable, false))
    .split(' ');
  const state = settings.get('StateDirectory');
  settings.delete('StateDirectory');
  const unknown = [...settings.keys()].filter((key) => !IGNORED_DIRECTIVES.includes(key));
  if (unknown.length > 0 || args.some((arg) => /[%"'\\$]/.test(arg))) {
    throw new Error(
      `${name}: unsupported directives or syntax: ${unknown.join(', ')} in ${args.join(' ')}`,
    );
  }
  return { name, args, variables, stateDirectory: state === undefined ? null : fill(state) };
}

function parseSetting(line: string): readonly [key: string, value: string] {
  const at = line.indexOf('=');
  if (at <= 0) throw new Error(`expected KEY=VALUE, got: ${line}`);
  return [line.slice(0, at), line.slice(at + 1)];
}

function takeSetting(settings: Map<string, string>, key: string, isOnce = true): string {
  const value = settings.get(key);
  if (value === undefined) throw new Error(`${key} is missing`);
  if (isOnce) settings.delete(key);
  return value;
}
