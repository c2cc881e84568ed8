import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync } from 'node:fs';
import { rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

import { findRelease, hashFile } from '../src/find-release.ts';
import { Host } from '../src/host.ts';
import { PATHS, withArchive } from '../src/index.ts';
import { installRelease, linkCommand } from '../src/release.ts';
import { localSystem, type System } from '../src/system.ts';

type Files = Record<string, string>;

function createHost(changes: Partial<System> = {}): Host {
  const rootDirectory = mkdtempSync(`${tmpdir()}/undermoon-release-`);
  onTestFinished(() => rmSync(rootDirectory, { recursive: true }));
  writeFiles(rootDirectory, { [PATHS.state]: '{"bundle":{}}' });
  return new Host({ system: { ...localSystem, rootDirectory, isRoot: () => true, ...changes } });
}

function writeFiles(directory: string, files: Files): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
    writeFileSync(`${directory}/${name}`, text, { mode: 0o755 });
  }
}

/** Writes /release and /release.tar.gz. The checksums cover `changes`, but not `damage`. */
function writeRelease(host: Host, changes: Files = {}, damage: Files = {}): string {
  const source = host.locate('/release');
  const files = {
    'release.json': JSON.stringify({ version: '1.2.3', arch: process.arch }),
    'bin/undermoon': '#!/bin/sh\necho works',
    node: '1',
    ...changes,
  };
  writeFiles(source, files);
  const lines = Object.keys(files).map((name) => `${hashFile(`${source}/${name}`)}  ${name}\n`);
  writeFiles(source, { SHA256SUMS: lines.join(''), ...damage });
  execFileSync('tar', ['-czf', 'release.tar.gz', 'release'], { cwd: dirname(source) });
  return source;
}

function runArchive(host: Host): Promise<string> {
  const options = { system: host.system, archive: host.locate('/release.tar.gz') };
  return withArchive(options, async (command) => execFileSync(command, { encoding: 'utf8' }));
}

it('installs only the listed files, under a name that follows from them, and repairs the copy', async () => {
  const host = createHost({ run: async () => undefined });
  const release = findRelease(writeRelease(host, {}, { 'join.token': 'secret' }))!;
  const copy = host.locate(release.directory);
  expect(release.directory).toMatch(/^\/opt\/undermoon\/1\.2\.3-[\da-f]{8}$/);
  await installRelease(host, release);
  expect(findRelease(copy)?.directory).toBe(release.directory);
  expect(existsSync(`${copy}/join.token`)).toBe(false);

  writeFiles(copy, { node: 'damaged' });
  await installRelease(host, release);
  expect(readFileSync(`${copy}/node`, 'utf8')).toBe('1');

  const next = findRelease(writeRelease(host, { node: '2' }))!;
  expect(next.directory).not.toBe(release.directory);
  for (const { directory } of [release, next]) {
    await linkCommand(host, directory);
    expect(readlinkSync(host.locate(PATHS.command))).toBe(`${directory}/bin/undermoon`);
  }
});

it('leaves no partial copy', async () => {
  const host = createHost({ run: () => Promise.reject(new Error('ENOSPC')) });
  await expect(installRelease(host, findRelease(writeRelease(host))!)).rejects.toThrow('ENOSPC');
  expect(host.listDirectory(PATHS.releases)).toEqual([]);
});

it("runs an archive's command, and deletes what it and killed commands have unpacked", async () => {
  const host = createHost();
  const archive = `${writeRelease(host)}.tar.gz`;
  writeFiles(host.locate('/'), {
    SHA256SUMS: `${hashFile(archive)}  release.tar.gz\n`,
    'opt/undermoon/unpacked-9000001/node': '',
    'opt/undermoon/unpacked-9000002/node': '',
    'proc/9000002': '',
  });
  expect(await runArchive(host)).toBe('works\n');
  expect(host.listDirectory(PATHS.releases)).toEqual(['unpacked-9000002']);
});

it.each<[string, (host: Host) => unknown]>([
  ['it is not a file', (host) => rmSync(host.locate('/release.tar.gz'))],
  ['Command failed: tar', (host) => truncateSync(host.locate('/release.tar.gz'), 100)],
  [
    'its checksum differs',
    (host) => writeFiles(host.locate('/'), { SHA256SUMS: `${'0'.repeat(64)}  release.tar.gz` }),
  ],
  [
    'it contains no release',
    (host) => execFileSync('tar', ['-czf', 'release.tar.gz', 'etc'], { cwd: host.locate('/') }),
  ],
  ['node is missing or has the wrong checksum', (host) => writeRelease(host, {}, { node: '2' })],
  ['is for mips', (host) => writeRelease(host, { 'release.json': '{"arch":"mips"}' })],
  [
    'old libc',
    (host) => writeRelease(host, { 'bin/undermoon': '#!/bin/sh\necho old libc >&2; exit 1' }),
  ],
])('refuses an unusable archive: %s', async (reason, damage) => {
  const host = createHost();
  writeRelease(host);
  damage(host);
  await expect(runArchive(host)).rejects.toThrow(reason);
  expect(host.listDirectory(PATHS.releases)).toEqual([]);
});
