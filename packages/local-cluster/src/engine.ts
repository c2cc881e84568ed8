import path from 'node:path';
import { listEngines, probeEngine, type Engine } from '@undermoon/runtime/node';

import { LocalClusterError } from './errors.ts';
import { resolveManifest } from './programs.ts';

export type { Engine };

/** An older server cannot take part in commands across shards. */
const MAJOR_VERSION_MIN = 7;

/**
 * Finds a server: `file` if given, otherwise `UNDERMOON_ENGINE`, otherwise the first one in `PATH` that can commit
 * across shards, otherwise the bundled Valkey, otherwise an older one in `PATH`.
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
  let outdated: Engine | null = null;
  for await (const engine of listEngines(env['PATH'])) {
    if (Number(/ (\d+)/.exec(engine.version)?.[1]) >= MAJOR_VERSION_MIN) return engine;
    outdated ??= engine;
  }

  // tools/release builds these packages, and adds them to the published manifest.
  const name = `@undermoon/valkey-${platform}`;
  const manifest = resolve(name);
  const bundled = manifest === null ? null : path.join(path.dirname(manifest), 'bin/valkey-server');
  const engine = (bundled === null ? null : await probeEngine(bundled)) ?? outdated;
  if (engine !== null) return engine;
  throw createNoEngineError(
    bundled === null
      ? `${name} is not installed. If you omitted optional dependencies, run "npm install --include=optional"`
      : `${bundled} does not run on this system`,
  );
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
