import { silentLogger } from '@undermoon/runtime';
import { Archiver } from '../src/archiver/archiver.ts';

type Options = ConstructorParameters<typeof Archiver>[0];

/** Creates an archiver of the cluster `demo`, whose broker has only the given calls. */
export function createArchiver(
  broker: object,
  options: Pick<Options, 'mode' | 'archive' | 'snapshotIntervalMs' | 'keepMs'>,
): Archiver {
  const access = { servers: { credentials: null, tls: null } };
  const context = { broker, access } as unknown as Options;
  return new Archiver({ ...context, cluster: 'demo', logger: silentLogger, ...options });
}
