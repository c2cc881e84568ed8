// Part of `pnpm build`: installs this platform's Valkey package in the clone, where no manifest depends on it.
// Like any optional dependency, it may fail.
import { existsSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../workspace.ts';
import { HOST_PLATFORM } from './pins.ts';
import {
  buildValkeyPackage,
  formatValkeyManifest,
  listValkeyPackages,
  type ValkeyPackage,
} from './valkey-package.ts';

for (const pkg of listValkeyPackages([{ name: 'undermoon' }]))
  if (pkg.platform === HOST_PLATFORM) install(pkg);

function install(pkg: ValkeyPackage): void {
  const directory = path.join(ROOT, 'node_modules', pkg.name);
  const manifest = path.join(directory, 'package.json');
  if (existsSync(manifest) && readFileSync(manifest, 'utf8') === formatValkeyManifest(pkg)) return;
  rmSync(directory, { recursive: true, force: true });
  try {
    buildValkeyPackage(pkg, directory);
  } catch (error) {
    console.warn(
      `Skipped the optional ${pkg.name}, which needs conda-forge, curl, unzip, zstd and binutils. ${String(error)}`,
    );
  }
}
