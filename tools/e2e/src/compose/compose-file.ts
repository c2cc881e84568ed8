import { readFileSync } from 'node:fs';
import { parse } from 'yaml';

/** The fields of a Compose file that tests read. */
export interface ComposeFile {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, object | null>>;
}

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command: string | readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
}

/** Reads a Compose file in the repository's root, with the default value of each variable. */
export function readComposeFile(name: string): ComposeFile {
  const text = readFileSync(new URL(`../../../../${name}`, import.meta.url), 'utf8')
    .replaceAll(/\$\{\w+:?-([^}]*)\}/g, '$1')
    .replaceAll('$$', '$')
    .replaceAll('!override', '');
  return parse(text, { merge: true }) as ComposeFile;
}
