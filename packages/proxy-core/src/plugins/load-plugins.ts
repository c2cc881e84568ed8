// Turns the `plugins` option into plugins. Functions cannot be passed between threads, so each thread imports the
// modules itself.
import { Module } from 'node:module';
import { isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { getErrorMessage } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import { parsePlugins, type Plugin } from './parse-plugin.ts';

/** A plugin object, or the URL or package name of a module. */
export type PluginSource = object | string;

/**
 * Validates the `plugins` option, except for the contents of modules.
 * @throws ProxyError INVALID_OPTION.
 */
export function resolvePluginOption(option: unknown, threads: number): readonly PluginSource[] {
  if (option === undefined) return [];
  if (!Array.isArray(option)) throw invalid('expected an array');
  const sources = option.map((source: PluginSource) => {
    if (source instanceof URL) return source.href;
    const isPath = typeof source === 'string' && (source.startsWith('.') || isAbsolute(source));
    return isPath ? pathToFileURL(source).href : source;
  });
  const [inline] = parsePlugins(sources.filter((source) => typeof source !== 'string'));
  if (inline !== undefined && threads > 1) {
    const fix = 'Export it as the default of a module and pass the path or URL of that module';
    throw invalid(`"${inline.name}" is an object, which cannot move to other threads. ${fix}`);
  }
  return sources;
}

/**
 * Imports the modules and validates all plugins. Each event loop does this for itself.
 * @throws ProxyError INVALID_OPTION.
 */
export async function loadPlugins(sources: readonly PluginSource[]): Promise<readonly Plugin[]> {
  const values: unknown[] = [];
  for (const source of sources) {
    values.push(typeof source === 'string' ? await importDefault(source) : source);
  }
  return parsePlugins(values.flat());
}

async function importDefault(specifier: string): Promise<unknown> {
  const isUrl = URL.canParse(specifier);
  let exports: unknown;
  try {
    exports = await (isUrl ? import(specifier) : importPackage(specifier));
  } catch (cause) {
    const reason = getErrorMessage(cause);
    const hint = isUrl ? '' : `. For a file, write "./${specifier}"`;
    throw invalid(`cannot load "${specifier}": ${reason}${hint}`, cause);
  }
  if (typeof exports === 'object' && exports !== null && 'default' in exports) {
    return exports.default;
  }
  throw invalid(`"${specifier}" has no default export; export a plugin or an array of plugins`);
}

/**
 * Imports a package as a file in the working directory would. `import.meta.resolve` takes no parent without a flag, and
 * `require.resolve` does not find packages that export only an ES module.
 */
function importPackage(name: string): unknown {
  const parent: Module & { _compile?(code: string, file: string): void } = new Module('plugins');
  parent._compile?.(`module.exports = import(${JSON.stringify(name)})`, resolve('[plugins]'));
  return parent.exports;
}

function invalid(message: string, cause?: unknown): ProxyError {
  return new ProxyError('INVALID_OPTION', `plugins: ${message}`, { cause });
}
