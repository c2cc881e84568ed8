import { parse, TomlError } from 'smol-toml';
import { getErrorCode, getErrorMessage, redactUrl } from '@undermoon/runtime';

import type { Program } from './definition.ts';
import { SettingsError } from './errors.ts';

/** Reads a file as text. Throws an error with a Node.js code such as `ENOENT` on failure. */
export type ReadFile = (path: string) => string;

/** The top-level values of a TOML file, and its resolved path. */
export interface TomlFile {
  readonly path: string;
  readonly values: ReadonlyMap<string, unknown>;
  /** Returns the file and, if it is found, the line of a key, given with the names of its tables. */
  locate(path: readonly string[]): string;
  /** Returns the text that follows the `=` of a top-level key, up to the next white space. */
  findLiteral(key: string): string | undefined;
}

/**
 * Reads a TOML file. The `.toml` extension may be omitted.
 * @throws SettingsError if the file is missing, unreadable or invalid
 */
export function readTomlFile(
  path: string,
  readFile: ReadFile,
  argument?: Program['argument'],
): TomlFile {
  const found = readWithOptionalExtension(path, readFile, argument);
  const text = found.text.startsWith('\uFEFF') ? found.text.slice(1) : found.text;
  const lines = text.split('\n');
  let values: TomlFile['values'];
  try {
    values = new Map(Object.entries(parse(text)));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw invalidToml(found.path, error, lines[error.line - 1] ?? '');
  }
  const entries = indexEntries(lines);
  return {
    path: found.path,
    values,
    locate(keys) {
      const entry = entries.get(keys.join('.')) ?? entries.get(keys[0] ?? '');
      return entry === undefined ? found.path : `${found.path}, line ${entry.line}`;
    },
    findLiteral: (key) => entries.get(key)?.literal,
  };
}

/** Finds the first line of each dotted key in a valid file. The parser reports neither positions nor literals. */
function indexEntries(lines: readonly string[]): Map<string, { line: number; literal: string }> {
  const entries = new Map<string, { line: number; literal: string }>();
  let table = '';
  for (const [index, line] of lines.entries()) {
    const [, header, key, literal = ''] =
      /^(?:\[+([^[\]]+)\]|([^#=]+)=\s*(\S+))/.exec(line.trim()) ?? [];
    if (header !== undefined) table = `${header}.`;
    const name = `${table}${key}`.replaceAll(/["'\s]/g, '');
    if (key !== undefined && !entries.has(name)) entries.set(name, { line: index + 1, literal });
  }
  return entries;
}

function readWithOptionalExtension(
  path: string,
  readFile: ReadFile,
  argument: Program['argument'],
): { path: string; text: string } {
  for (const candidate of path.endsWith('.toml') ? [path] : [path, `${path}.toml`]) {
    try {
      return { path: candidate, text: readFile(candidate) };
    } catch (error) {
      const code = getErrorCode(error);
      if (code === 'ENOENT') continue;
      const message = getErrorMessage(error);
      const text = message.includes(candidate) ? message : `cannot read ${candidate}: ${message}`;
      throw new SettingsError({ code: 'FILE_UNREADABLE', text });
    }
  }
  // A bare word, such as "start" or "6380", was probably not meant as a file.
  const isWord = argument ? !/\/|\.toml$/.test(path) : /^[^./]*$|:\d+$/.test(path);
  const example = /^\d+$/.test(path) ? `127.0.0.1:${path}` : `<${argument?.usage}>`;
  const fix = argument
    ? `For the ${argument.key} Redis server, pass ${example}. To set the port for clients, use --address`
    : 'Settings are passed as flags, and there are no subcommands';
  // It may be a mistyped URL with a password.
  const shown = path.includes(':') ? redactUrl(path) : path;
  const text = isWord
    ? `unexpected argument ${shown}: no configuration file has this name. ${fix}; see --help`
    : `file not found: ${shown}`;
  throw new SettingsError({ code: 'FILE_NOT_FOUND', text });
}

// Keep only the first line of the parser's message. The rest quotes the file, which may contain a password.
function invalidToml(path: string, error: TomlError, line: string): SettingsError {
  const [firstLine = ''] = error.message.split('\n');
  const reason = firstLine.replace(/^Invalid TOML document: /, '');
  const text = `${path}, line ${error.line}, column ${error.column}: not valid TOML: ${reason}${advise(line)}`;
  return new SettingsError({ code: 'INVALID_TOML', text });
}

function advise(line: string): string {
  if (/[^\S \t\r]|\p{Cf}/u.test(line))
    return '. The line has an invisible character; type it again';
  if (/^[^=]*=\s*"[^"]*\\/.test(line)) return ". Put text that has a backslash in 'single quotes'";
  if (/^[^=]*=\s*[^\s"'[{]/.test(line)) return '. Put text in straight "quotes"';
  return /^\s*[\w-]+:?\s+[^\s=]/.test(line) ? '. Write each setting as key = "value"' : '';
}
