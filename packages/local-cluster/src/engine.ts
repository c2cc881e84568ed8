import path from 'node:path';
import { listEngines, probeEngine, type Engine } from '@undermoon/runtime/node';

import { LocalClusterError } from './errors.ts';
import { resolveManifest } from './programs.ts';

export type { Engine };

/**
 * Finds a server: `file` if given, otherwise `UNDERMOON_ENGINE`, otherwise the first one in `PATH`, otherwise the
 * bundled Valkey.
 * @throws LocalClusterError NO_ENGINE, with installation instructions
 */
export async function findEngine(
  file: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
  platform: string = `${process.platform}-${process.arch}`,
  resolve: typeof resolveManifest = resolveManifest,
): Promise<Engine> {
  if (platform.startsWith('win32'))
    throw new LocalClusterError('NO_ENGINE', 'Redis and Valkey do not run on Windows. Use WSL 2');
  const named = file ?? env['UNDERMOON_ENGINE'] ?? '';
  if (named !== '') {
    const engine = await probeEngine(path.resolve(named));
    if (engine !== null) return engine;
    const source = file === undefined ? 'UNDERMOON_ENGINE' : 'options.engine';
    throw new LocalClusterError('NO_ENGINE', `${source}: ${named} is not a Redis or Valkey server`);
  }
  for await (const engine of listEngines(env['PATH'])) return engine;

  // tools/release builds these packages, and adds them to the published manifest.
  const name = `@undermoon/valkey-${platform}`;
  const manifest = resolve(name);
  if (manifest === null) {
    throw createNoEngineError(
      `${name} is not installed. If you omitted optional dependencies, run "npm install --include=optional"`,
    );
  }
  const bundled = path.join(path.dirname(manifest), 'bin/valkey-server');
  const engine = await probeEngine(bundled);
  if (engine === null) throw createNoEngineError(`${bundled} does not run on this system`);
  return engine;
}

function createNoEngineError(reason: string): LocalClusterError {
  const message = `no Redis or Valkey server found in PATH, and ${reason}.\n${INSTALL_HINT}`;
  return new LocalClusterError('NO_ENGINE', message);
}

const INSTALL_HINT = `The bundled server needs macOS or Linux with glibc (not Alpine), on x64 or arm64. To install your own:

  Debian, Ubuntu   sudo apt-get install redis-tools     (starts no service)
  Fedora           sudo dnf install valkey
  Alpine           sudo apk add valkey
  macOS            brew install redis

Or set options.engine or UNDERMOON_ENGINE to the path of the server binary.`;
