import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import {
  findEngine,
  findProgram,
  killProcessGroup,
  onProcessExit,
  within,
} from '@undermoon/testkit';

const TIMEOUT_MS = 600_000;
const NOBODY = { uid: 65_534, gid: 65_534 };

/** A command that npx has started. Disposing of it is like pressing Ctrl-C. */
export interface RunningCommand extends AsyncDisposable {
  readonly firstLine: string;
}

/** A new user's empty directory, home and npm cache. It inherits no npm settings or credentials. */
export class Sandbox {
  readonly cwd: string;
  readonly #home: string;
  readonly #env: NodeJS.ProcessEnv;
  #user: Partial<typeof NOBODY> = {};

  constructor(parent: string, registryUrl: string) {
    this.cwd = mkdtempSync(path.join(parent, 'project-'));
    this.#home = mkdtempSync(path.join(parent, 'home-'));
    // npm does not publish without a token. Verdaccio treats this one as anonymous.
    writeFileSync(
      path.join(this.#home, '.npmrc'),
      `//${new URL(registryUrl).host}/:_authToken=none\n`,
    );
    // Stops npm's search for a project in the parent directories.
    mkdirSync(path.join(this.cwd, 'node_modules'));
    this.#env = {
      PATH: process.env['PATH'],
      HOME: this.#home,
      UNDERMOON_ENGINE: findEngine().path,
      npm_config_registry: registryUrl,
      pnpm_config_registry: registryUrl,
      // Hides the global settings, and the globally installed commands, which npx would prefer.
      npm_config_prefix: this.#home,
      npm_config_engine_strict: 'true',
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
      npm_config_yes: 'true',
    };
    mkdirSync(path.join(this.#home, 'lib'));
  }

  /** Hides all programs but Node.js, npm and the shell's basics. Under root, also switches to the user `nobody`. */
  keepOnlyNode(): void {
    const bin = mkdtempSync(path.join(this.#home, 'bin-'));
    for (const name of ['node', 'npm', 'npx', 'sh', 'cat', 'ps', 'rm', 'sleep']) {
      const file = findProgram(name);
      if (file !== null) symlinkSync(file, path.join(bin, name));
    }
    this.#env['PATH'] = bin;
    delete this.#env['UNDERMOON_ENGINE'];
    if (process.getuid?.() !== 0) return;
    if (spawnSync(process.execPath, ['--version'], NOBODY).status !== 0) {
      console.warn(`  running as root, because other users cannot run ${process.execPath}`);
      return;
    }
    execFileSync('chown', ['-hR', `${NOBODY.uid}:${NOBODY.gid}`, this.cwd, this.#home]);
    this.#user = NOBODY;
  }

  /** Runs a program and returns its stdout. Rejects with its stderr in the message. */
  async run(command: string, args: readonly string[]): Promise<string> {
    const options = { cwd: this.cwd, env: this.#env, ...this.#user, timeout: TIMEOUT_MS };
    return (await promisify(execFile)(command, args, options)).stdout;
  }

  /** Starts a command with npx, and waits for its first line on stdout. */
  async start(name: string, args: readonly string[]): Promise<RunningCommand> {
    const child = spawn('npx', [name, ...args], {
      cwd: this.cwd,
      env: this.#env,
      ...this.#user,
      detached: true,
    });
    const forget = onProcessExit(() => killProcessGroup(child.pid));
    const stderr = text(child.stderr);
    const closed = once(child, 'close').then(forget);
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    const first = await within(`${name} starts`, lines.next(), TIMEOUT_MS);
    if (first.done) throw new Error(`${name} did not start:\n${await stderr}`);
    return {
      firstLine: first.value,
      [Symbol.asyncDispose]: async () => {
        if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, 'SIGINT');
        await within(`${name} stops`, closed, TIMEOUT_MS);
      },
    };
  }

  /** Finds the project in which npx has installed its command. */
  findNpxProject(): string {
    const parent = path.join(this.#home, '.npm/_npx');
    return path.join(parent, readdirSync(parent)[0] ?? '');
  }
}
