import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { installOnce } from '@undermoon/testkit';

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
