// An unknown key is only a warning, so that releases can share a file. But one that was meant to protect the program
// would leave it open.
import { findNearest, isPlainObject } from '@undermoon/runtime';
import type { SettingDefinition } from './definition.ts';
import { toVariableName } from './environment.ts';
import type { SettingsProblem } from './errors.ts';
import type { TomlFile } from './toml-file.ts';

/** The names of Redis and its clients, each with the settings that may be meant. */
const ALIASES = new Map<string, readonly string[]>([
  ['requirepass', ['password', 'token']],
  ['masterauth', ['backend_password']],
  ['tlscacertfile', ['tls_ca_file']],
  ...['auth', 'pass', 'passwd', 'pwd'].map((name) => [name, ['password', 'token']] as const),
]);
const TYPO_STEPS_MAX = 2;

interface Input {
  readonly definitions: ReadonlyMap<string, SettingDefinition>;
  readonly file: TomlFile | null;
  readonly unknownVariables: readonly string[];
  /** Checks whether any source has a key. */
  readonly isSet: (key: string) => boolean;
}

/** Lists the unknown keys and variables that stand for a password, the ACL file or a TLS setting that is not set. */
export function findMisplacedKeys(input: Input): SettingsProblem[] {
  const { definitions, file, unknownVariables, isSet } = input;
  const byName = new Map([...definitions.keys()].map((key) => [normalize(key), key]));
  const findMeant = (name: string): string | undefined =>
    ALIASES.get(normalize(name))?.find((key) => definitions.has(key)) ??
    byName.get(findNearest(normalize(name), byName.keys(), TYPO_STEPS_MAX) ?? '');
  const isMissing = (key: string): boolean => {
    const secret = key.replace(/_file$/, '');
    if (definitions.get(secret)?.secret !== true) return /^(?:tls|acl)_/.test(key) && !isSet(key);
    return ![secret, `${secret}_file`].some((each) => definitions.has(each) && isSet(each));
  };
  const texts: string[] = [];
  for (const path of listUnknownPaths(file, definitions)) {
    const name = path.at(-1) ?? '';
    // A broker calls its password a token.
    const key = findMeant(path.join('')) ?? findMeant(name) ?? (name === 'password' ? 'token' : '');
    if (!definitions.has(key) || !isMissing(key)) continue;
    const place = path.length > 1 ? ', above the first [table]' : '';
    texts.push(
      `${file?.locate(path)}: ${JSON.stringify(path.join('.'))} is not a setting, so ${key} would not be set. Write it as ${key}${place}, or remove it`,
    );
  }
  for (const variable of unknownVariables) {
    const key = findMeant(variable.slice(toVariableName('').length));
    if (key === undefined || !isMissing(key)) continue;
    texts.push(
      `${variable} is not a setting, so ${key} would not be set. Write it as ${toVariableName(key)}, or remove it`,
    );
  }
  return texts.map((text) => ({ code: 'INVALID_VALUE', text }));
}

function listUnknownPaths(file: TomlFile | null, definitions: Input['definitions']): string[][] {
  return [...(file?.values ?? [])].flatMap(([key, value]) =>
    definitions.has(key) ? [] : listPaths([key], value),
  );
}

function listPaths(path: string[], value: unknown): string[][] {
  const tables = [value].flat().filter(isPlainObject);
  if (tables.length === 0) return [path];
  return tables.flatMap((table) =>
    Object.entries(table).flatMap(([key, inner]) => listPaths([...path, key], inner)),
  );
}

function normalize(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z\d]/g, '');
}
