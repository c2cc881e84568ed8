import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { parseToolArguments } from '@undermoon/testkit';
import { OUTPUT, reportFailure, ROOT } from '../workspace.ts';
import { type Pin, PINS_FILE, PLATFORMS } from './pins.ts';

const VERSIONS = { 'valkey-server': '9.1', openssl: '3' };
/** The oldest systems that Node.js 26 supports on both architectures. */
const SYSTEMS = { CONDA_OVERRIDE_GLIBC: '2.28', CONDA_OVERRIDE_OSX: '13.5' };
const USAGE = `usage: pnpm release pin

Looks up conda-forge's latest Valkey ${VERSIONS['valkey-server']} and OpenSSL for each platform with micromamba,
and writes their URLs and checksums to ${PINS_FILE}.`;

parseToolArguments(USAGE, (args) => parseArgs({ args }));
const pins: Record<string, Pin[]> = {};
for (const [platform, subdir] of Object.entries(PLATFORMS)) {
  await reportFailure(`pinning ${platform}`, () => {
    pins[platform] = resolvePins(subdir);
    writeFileSync(path.join(ROOT, PINS_FILE), `${JSON.stringify(pins, null, 2)}\n`);
    console.info(`pinned ${platform}`);
  });
}

function resolvePins(subdir: string): Pin[] {
  const specs = Object.entries(VERSIONS).map(([name, version]) => `${name}=${version}`);
  const source = ['--override-channels', '--channel', 'conda-forge', '--platform', subdir];
  const flags = ['--dry-run', '--json', '--yes', '--prefix', path.join(OUTPUT, 'conda')];
  const result = spawnSync('micromamba', ['create', ...flags, ...source, ...specs], {
    env: { ...process.env, ...SYSTEMS },
    encoding: 'utf8',
  });
  if (result.status !== 0) throw result.error ?? new Error(result.stdout + result.stderr);
  return (JSON.parse(result.stdout) as { actions: { LINK: Pin[] } }).actions.LINK.filter(
    ({ name }) => name in VERSIONS,
  ).map(({ name, url, sha256 }) => ({ name, url, sha256 }));
}
