import path from 'node:path';
import { listEngines, probeEngine, type Engine } from '@undermoon/runtime/node';

import { LocalClusterError } from './errors.ts';

export type { Engine };

/**
 * Finds a server: `file` if given, otherwise `UNDERMOON_ENGINE`, otherwise the first one in `PATH`.
 * @throws LocalClusterError NO_ENGINE, with installation instructions
 */
export async function findEngine(
  file: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
): Promise<Engine> {
  const named = file ?? env['UNDERMOON_ENGINE'] ?? '';
  if (named !== '') {
    const engine = await probeEngine(path.resolve(named));
    if (engine !== null) return engine;
    const source = file === undefined ? 'UNDERMOON_ENGINE' : 'options.engine';
    throw new LocalClusterError('NO_ENGINE', `${source}: ${named} is not a Redis or Valkey server`);
  }
  for await (const engine of listEngines(env['PATH'])) return engine;
  throw new LocalClusterError('NO_ENGINE', INSTALL_HINT);
}

const INSTALL_HINT = `no Redis or Valkey server found in PATH. Install one and try again:

  Debian, Ubuntu   sudo apt-get install redis-tools     (starts no service)
  Fedora           sudo dnf install valkey
  macOS            brew install redis

Or set options.engine or UNDERMOON_ENGINE to the path of the server binary.`;
