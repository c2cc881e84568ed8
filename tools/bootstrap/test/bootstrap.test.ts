import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { installNetworkTools } from '../apt.mjs';
import { fetchFromConda } from '../conda.mjs';
import { fetchDebianServer } from '../debian-servers.mjs';
import { ensureRedisServer } from '../redis-server.mjs';
import { findOtherServer, selectServer } from '../select-server.mjs';
import { fetchTool } from '../tools.mjs';

let root: string;
let bin: string;
let notes: string[];
const note = (text: string): void => {
  notes.push(text);
};

beforeEach(() => {
  root = mkdtempSync(path.join(tmpdir(), 'undermoon-bootstrap-'));
  bin = path.join(root, 'bin');
  mkdirSync(bin);
  notes = [];
});
afterEach(() => rmSync(root, { recursive: true }));

/** Adds a shell script to the fake PATH. */
function addCommand(name: string, script: string): void {
  writeFileSync(path.join(bin, name), `#!/bin/sh\n${script}\n`);
  chmodSync(path.join(bin, name), 0o755);
}

const environment = (more: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv => ({ PATH: bin, ...more });

describe('the server of the tests', () => {
  function addValkey(folder: string, script = 'echo Valkey server v=9.1.0'): string {
    mkdirSync(path.join(root, folder, 'bin'), { recursive: true });
    addCommand(`../${folder}/bin/valkey-server`, script);
    return path.join(root, folder, 'bin/valkey-server');
  }

  it('is the bundled Valkey if that runs, unless UNDERMOON_ENGINE names another', () => {
    const select = (env = environment()): string | undefined => {
      selectServer(root, env);
      return env['UNDERMOON_ENGINE'];
    };
    const folder = `node_modules/@undermoon/valkey-${process.platform}-${process.arch}`;
    addValkey(folder, 'exit 127');
    expect(select()).toBeUndefined();
    const fetched = addValkey('.tools/valkey');
    expect(select()).toBe(fetched);
    const bundled = addValkey(folder);
    expect(select()).toBe(bundled);
    expect(select(environment({ UNDERMOON_ENGINE: '/opt/redis' }))).toBe('/opt/redis');
  });

  it('is Redis 7 in a step for that version only if PATH has it', () => {
    addCommand('redis-server', 'echo Redis server v=8.8.0');
    expect(findOtherServer('redis7', root, environment())).toBeNull();
    addCommand('redis-check-rdb', 'echo Redis server v=7.0.15');
    expect(findOtherServer('redis7', root, environment())).toBe(path.join(bin, 'redis-check-rdb'));
  });
});

describe('fetchTool', () => {
  const npm = `
    /bin/echo "$*" >> "$LOG"
    while [ "$1" != --prefix ]; do shift; done
    /bin/mkdir -p "$2/node_modules/.bin"`;
  const fetch = (env: NodeJS.ProcessEnv): void =>
    fetchTool({ root, name: 'pnpm', version: '12.21.0', env, note });

  it('uses the version that is already in PATH', () => {
    addCommand('pnpm', 'echo 12.21.0');
    const env = environment();
    fetch(env);
    expect(env['PATH']).toBe(bin);
    expect(notes).toEqual([]);
  });

  it('fetches a different version once and prepends it to PATH', () => {
    addCommand('pnpm', 'echo 11.0.0');
    addCommand('npm', npm);
    const log = path.join(root, 'npm.log');
    for (let run = 0; run < 2; run += 1) {
      const env = environment({ LOG: log });
      fetch(env);
      const tool = path.join(root, '.tools/pnpm-12.21.0/node_modules/.bin');
      expect(env['PATH']).toBe(`${tool}${path.delimiter}${bin}`);
      expect(existsSync(tool)).toBe(true);
    }
    expect(readFileSync(log, 'utf8').trim().split('\n')).toHaveLength(1);
    expect(notes).toEqual(['fetching pnpm 12.21.0']);
  });

  it("reports npm's output on failure and leaves no partial install", () => {
    addCommand('npm', 'echo no network >&2; exit 1');
    expect(() => fetch(environment())).toThrow(/no network[^]*npm could not fetch pnpm@12\.21\.0/);
    expect(readdirSync(path.join(root, '.tools'))).toEqual([]);
  });
});

describe('fetchDebianServer', () => {
  const fetch = (env: NodeJS.ProcessEnv, isRoot = true): void =>
    fetchDebianServer('etcd', { root, env, note, isRoot });
  const tool = (): string => path.join(root, '.tools/etcd/usr/bin/etcd');

  it('unpacks the Debian package once without installing it', () => {
    addCommand('apt-get', '/bin/echo "$*" >> "$LOG"; /bin/echo deb > etcd-server.deb');
    addCommand('dpkg-deb', '/bin/mkdir -p "$3/usr/bin"; /bin/echo etcd > "$3/usr/bin/etcd"');
    const log = path.join(root, 'apt.log');
    for (let run = 0; run < 2; run += 1) fetch(environment({ LOG: log }));
    expect(existsSync(tool())).toBe(true);
    expect(readFileSync(log, 'utf8')).toMatch(
      /^.*apt.conf update\n.*apt.conf download etcd-server\n$/,
    );
    expect(notes).toEqual(['fetching etcd into .tools/ with apt-get']);
    expect(readdirSync(path.join(root, '.tools'))).toEqual(['etcd']);
  });

  it('reports skipped tests and leaves no files if etcd is unavailable', () => {
    fetch(environment(), false);
    fetch(environment());
    addCommand('apt-get', 'exit 1');
    addCommand('dpkg-deb', 'exit 1');
    fetch(environment());
    expect(notes.filter((text) => text.includes('are skipped'))).toHaveLength(3);
    expect(readdirSync(path.join(root, '.tools'))).toEqual([]);
  });

  it('uses an existing etcd', () => {
    fetch(environment({ UNDERMOON_ETCD: '/opt/etcd' }));
    addCommand('etcd', '');
    fetch(environment());
    expect(notes).toEqual([]);
  });
});

describe('fetchFromConda', () => {
  const fetch = (env: NodeJS.ProcessEnv): void => fetchFromConda('valkey', { root, env, note });

  it('gets the server from conda-forge once', () => {
    // The prefix is the fourth argument.
    addCommand(
      'micromamba',
      `/bin/echo "$*" >> "$LOG"
      /bin/mkdir -p "$4/bin"; /bin/echo server > "$4/bin/valkey-server"`,
    );
    const log = path.join(root, 'micromamba.log');
    for (let run = 0; run < 2; run += 1) fetch(environment({ LOG: log }));
    expect(existsSync(path.join(root, '.tools/valkey/bin/valkey-server'))).toBe(true);
    expect(readFileSync(log, 'utf8')).toMatch(/^create .* conda-forge valkey-server=9\.1\n$/);
    expect(notes).toEqual([expect.stringMatching(/^fetching valkey-server/)]);
    expect(readdirSync(path.join(root, '.tools'))).toEqual(['valkey']);
  });

  it('reports skipped tests and leaves no files if the download fails', () => {
    fetch(environment());
    addCommand('micromamba', 'exit 1');
    fetch(environment());
    expect(notes.filter((text) => text.includes('are skipped'))).toHaveLength(2);
    expect(readdirSync(path.join(root, '.tools'))).toEqual([]);
  });

  it('uses an existing installation', () => {
    fetch(environment({ UNDERMOON_VALKEY: '/opt/valkey-server' }));
    addCommand('valkey-server', '');
    fetch(environment());
    expect(notes).toEqual([]);
  });
});

describe('ensureRedisServer', () => {
  const ensure = (env: NodeJS.ProcessEnv): void => ensureRedisServer({ root, env, note });

  it.each(['redis-server', 'valkey-server', 'redis-check-rdb', 'valkey-check-rdb'])(
    'accepts %s',
    (name) => {
      addCommand(name, 'exit 0');
      ensure(environment());
      expect(notes).toEqual([]);
    },
  );

  it('accepts UNDERMOON_ENGINE only if the program exists', () => {
    addCommand('my-redis', 'exit 0');
    ensure(environment({ UNDERMOON_ENGINE: path.join(bin, 'my-redis') }));
    expect(() => ensure(environment({ UNDERMOON_ENGINE: '/no/such/redis' }))).toThrow(
      /\/no\/such\/redis/,
    );
  });

  it('names one command for this machine if it cannot fetch a server', () => {
    addCommand('dnf', '');
    expect(() => ensure(environment())).toThrow(/again:\n\n {2}sudo dnf install valkey\n\n/);
    expect(existsSync(path.join(root, '.tools'))).toBe(false);
  });

  it.each([
    { apt: '7.0.15', conda: '8.8.0', expected: '7.0.15' },
    { apt: '6.0.16', conda: '8.8.0', expected: '8.8.0' },
    { apt: '6.0.16', conda: null, expected: '6.0.16' },
    { apt: null, conda: '8.8.0', expected: '8.8.0' },
  ])('fetches $expected once if apt has $apt and conda has $conda', ({ apt, conda, expected }) => {
    addCommand('from-apt', `echo Redis server v=${apt}`);
    addCommand('from-conda', `echo Redis server v=${conda}`);
    addCommand('apt-get', apt === null ? 'exit 100' : ': > redis-tools.deb');
    addCommand(
      'dpkg-deb',
      `/bin/mkdir -p $3/usr/bin; /bin/cp ${bin}/from-apt $3/usr/bin/redis-check-rdb`,
    );
    if (conda !== null)
      addCommand('conda', `/bin/mkdir -p $4/bin; /bin/cp ${bin}/from-conda $4/bin/redis-server`);
    ensure(environment());
    notes = [];
    const env = environment();
    ensure(env);
    expect(notes).toEqual([]);
    expect(execFileSync('redis-server', { env, encoding: 'utf8' })).toContain(expected);
  });
});

it('starts every script of package.json with the bootstrap, so that "npm run" works in a fresh clone', () => {
  const manifest = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8');
  const { scripts } = JSON.parse(manifest) as { scripts: Record<string, string> };
  // The package manager runs these two itself, when it installs or packs the repository.
  const { prepare: _prepare, prepack: _prepack, ...own } = scripts;
  for (const script of Object.values(own))
    expect(script).toMatch(/^(?:exec )?node tools\/bootstrap\/run\.mjs /);
});

describe.runIf(process.platform === 'linux')('installNetworkTools', () => {
  const install = (env: NodeJS.ProcessEnv, isRoot = true): void =>
    installNetworkTools({ root, env, note, isRoot });

  it('installs only the missing packages', () => {
    addCommand('ip', '');
    addCommand('tcpdump', '');
    addCommand('apt-get', '/bin/echo "$*" >> "$LOG"');
    const log = path.join(root, 'apt.log');
    install(environment({ LOG: log }));
    expect(readFileSync(log, 'utf8')).toMatch(/install .* nftables\n$/);
    expect(notes).toEqual(['installing nftables with apt-get']);
    addCommand('nft', '');
    install(environment());
    expect(notes).toHaveLength(1);
  });

  it('reports skipped tests if the tools are unavailable', () => {
    install(environment(), false);
    addCommand('apt-get', 'exit 1');
    install(environment());
    expect(notes.filter((text) => text.includes('are skipped'))).toHaveLength(2);
  });
});

describe('runInPlace', () => {
  /** Starts a wrapper around a child that runs `source`, and awaits the child's first line. */
  async function startWrapper(
    source: string,
  ): Promise<{ wrapper: ReturnType<typeof spawn>; output: () => string }> {
    const child = path.join(root, 'child.mjs');
    const wrapperFile = path.join(root, 'wrapper.mjs');
    writeFileSync(child, `setInterval(() => undefined, 1000);\n${source}\nconsole.log('started');`);
    writeFileSync(
      wrapperFile,
      `import { runInPlace } from ${JSON.stringify(path.join(import.meta.dirname, '../run-child.mjs'))};
      runInPlace(process.execPath, [${JSON.stringify(child)}], process.env);`,
    );
    const wrapper = spawn(process.execPath, [wrapperFile], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let output = '';
    wrapper.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    await once(wrapper.stdout, 'data');
    return { wrapper, output: () => output };
  }

  it('forwards a duplicated Ctrl-C once, waits for the child and uses its exit code', async () => {
    const { wrapper, output } = await startWrapper(`
      process.on('SIGINT', () => {
        console.log('interrupted');
        setTimeout(() => { console.log('cleaned up'); process.exit(7); }, 50);
      });`);
    const closed = once(wrapper, 'close');
    wrapper.kill('SIGINT');
    wrapper.kill('SIGINT');
    expect(await closed).toEqual([7, null]);
    expect(output()).toBe('started\ninterrupted\ncleaned up\n');
  });

  it('exits with the signal that killed the child', async () => {
    const { wrapper } = await startWrapper('');
    const closed = once(wrapper, 'close');
    wrapper.kill('SIGTERM');
    expect(await closed).toEqual([null, 'SIGTERM']);
  });

  it('uses the exit code of a child that exits normally', async () => {
    const { wrapper } = await startWrapper('setImmediate(() => process.exit(3));');
    expect(await once(wrapper, 'close')).toEqual([3, null]);
  });
});

describe('writeToTerminal', () => {
  const code = `import('${new URL('../terminal.mjs', import.meta.url).href}').then((m) => console.log(String(m.writeToTerminal('building'))))`;

  it.runIf(process.platform === 'linux' && existsSync('/usr/bin/script'))(
    'reaches the terminal although the output is redirected',
    () => {
      const env = { ...process.env, SHELL: '/bin/sh', NODE: process.execPath, CODE: code };
      const args = ['-qec', '"$NODE" -e "$CODE" > output 2>&1', '/dev/null'];
      const shown = execFileSync('/usr/bin/script', args, {
        cwd: root,
        env,
        encoding: 'utf8',
        stdio: ['ignore', 'pipe', 'pipe'],
      });
      expect(shown).toContain('\rbuilding\r\n');
      expect(readFileSync(path.join(root, 'output'), 'utf8')).toBe('true\n');
    },
  );

  it('reports a process without a terminal', async () => {
    const child = spawn(process.execPath, ['-e', code], { detached: true });
    expect(String(await once(child.stdout, 'data'))).toContain('false');
  });
});
