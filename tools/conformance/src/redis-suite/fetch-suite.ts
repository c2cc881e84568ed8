import { execFileSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { installOnce, onProcessExit } from '@undermoon/testkit';

/** Distributions that publish a Redis source package. */
const ORIGINS = ['Debian', 'Ubuntu'];

/**
 * Returns the Redis source directory, which contains the test suite. The first call downloads it from this
 * machine's apt mirror, using private package lists so that the system's apt state is unchanged.
 */
export function fetchSuite(note: (line: string) => void): string {
  return installOnce('redis-source', (directory, scratch) => {
    note('fetching the Redis sources (apt-get source redis)');
    download(scratch);
    const archive = readdirSync(scratch).find((name) => name.endsWith('.orig.tar.gz'));
    if (archive === undefined) throw new Error('the source package of redis has no .orig.tar.gz');
    run('tar', ['-xzf', archive, '--strip-components=1', '-C', directory], scratch);
  });
}

/** Returns a temporary copy of the suite in which databases 1 and 9, its default, are swapped. */
export function copyForDatabase1(suite: string): string {
  const copy = mkdtempSync(path.join(tmpdir(), 'redis-suite-'));
  onProcessExit(() => rmSync(copy, { recursive: true, force: true }));
  cpSync(suite, copy, { recursive: true });
  for (const name of readdirSync(copy, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.tcl')) continue;
    const file = path.join(copy, name);
    const text = readFileSync(file, 'latin1').replaceAll(
      /(?<=\b(?:select|set db|dbnum|htstats) )[19]\b/gi,
      (number) => (number === '9' ? '1' : '9'),
    );
    writeFileSync(file, text, 'latin1');
  }
  return copy;
}

function download(directory: string): void {
  const format = '$(ORIGIN) deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)';
  const targets = run('apt-get', ['indextargets', '--format', format, 'Created-By: Packages']);
  const sources = new Set(
    ORIGINS.flatMap((origin) =>
      targets
        .split('\n')
        .filter((line) => line.startsWith(`${origin} `))
        .map((line) => line.slice(origin.length + 1)),
    ),
  );
  if (sources.size === 0) throw new Error('apt has no package lists: run apt-get update first');
  const list = path.join(directory, 'sources.list');
  writeFileSync(list, `${[...sources].join('\n')}\n`);
  for (const name of ['lists', 'cache']) mkdirSync(path.join(directory, name));
  const settings = [
    `Dir::Etc::SourceList=${list}`,
    'Dir::Etc::SourceParts=/dev/null',
    `Dir::State::Lists=${path.join(directory, 'lists')}`,
    `Dir::Cache=${path.join(directory, 'cache')}`,
    // apt's sandbox user cannot write to this directory.
    'APT::Sandbox::User=root',
  ].flatMap((setting) => ['-o', setting]);
  run('apt-get', [...settings, '-o', 'APT::Update::Error-Mode=any', 'update', '-qq'], directory);
  run('apt-get', [...settings, 'source', '-qq', '--download-only', 'redis'], directory);
}

/** Returns a program's stdout. Throws with its stderr if it fails. */
function run(file: string, argv: readonly string[], cwd?: string): string {
  return execFileSync(file, argv, {
    encoding: 'utf8',
    stdio: 'pipe',
    ...(cwd === undefined ? {} : { cwd }),
  });
}
