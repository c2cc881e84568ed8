import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';

/** What an installation adds to node_modules, including the package itself. */
export interface InstallSize {
  readonly packages: number;
  /** The sum of the files' lengths, in millions of bytes. */
  readonly megabytes: number;
}

/** About a tenth above the measured sizes, because indirect dependencies change without a commit here. */
const LIMITS: Readonly<Record<string, InstallSize>> = {
  '@undermoon/acl': { packages: 6, megabytes: 0.7 },
  '@undermoon/admin': { packages: 13, megabytes: 11 },
  '@undermoon/backup': { packages: 16, megabytes: 12 },
  '@undermoon/broker-api': { packages: 8, megabytes: 10 },
  '@undermoon/broker-core': { packages: 70, megabytes: 26 },
  '@undermoon/cluster-meta': { packages: 5, megabytes: 0.6 },
  '@undermoon/commands': { packages: 3, megabytes: 0.5 },
  '@undermoon/console': { packages: 14, megabytes: 12 },
  '@undermoon/failover': { packages: 9, megabytes: 10 },
  '@undermoon/kubernetes-client': { packages: 5, megabytes: 9 },
  '@undermoon/local-cluster': { packages: 108, megabytes: 50 },
  '@undermoon/machine': { packages: 34, megabytes: 13 },
  '@undermoon/migration': { packages: 8, megabytes: 1.2 },
  '@undermoon/proxy-core': { packages: 12, megabytes: 5 },
  '@undermoon/replication-stream': { packages: 4, megabytes: 0.6 },
  '@undermoon/resp': { packages: 1, megabytes: 0.3 },
  '@undermoon/runtime': { packages: 2, megabytes: 0.3 },
  '@undermoon/settings': { packages: 19, megabytes: 1.9 },
  '@undermoon/slots': { packages: 1, megabytes: 0.1 },
  undermoon: { packages: 86, megabytes: 43 },
  'undermoon-broker': { packages: 62, megabytes: 19 },
  'undermoon-coordinator': { packages: 19, megabytes: 5 },
  'undermoon-operator': { packages: 19, megabytes: 5 },
  'undermoon-proxy': { packages: 19, megabytes: 6 },
};

/** Measures what npm has installed in a project. */
export function measureInstall(project: string): InstallSize {
  const modules = path.join(project, 'node_modules');
  const lock = readFileSync(path.join(modules, '.package-lock.json'), 'utf8');
  const bytes = readdirSync(modules, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, entry) => sum + statSync(path.join(entry.parentPath, entry.name)).size, 0);
  const { packages } = JSON.parse(lock) as { packages: object };
  return { packages: Object.keys(packages).length, megabytes: bytes / 1e6 };
}

/** Throws if a package exceeds its limit, or has none. */
export function checkInstallSize(name: string, size: InstallSize): void {
  const { packages, megabytes } = LIMITS[name] ?? { packages: 0, megabytes: 0 };
  if (size.packages <= packages && size.megabytes <= megabytes) return;
  throw new Error(
    `it may install at most ${packages} packages and ${megabytes} MB. Remove a dependency, or raise the limit in ${import.meta.filename}.`,
  );
}
