import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { runTool } from '../run-tool.ts';

const REPOSITORY = path.resolve(import.meta.dirname, '../../../..');
const NAME = 'undermoon-test';
const BACKUP_VOLUME = `${NAME}-backup`;
const ALL_PROFILES = 'docker compose --profile backup --profile restore';
const COMMAND_MS = 300_000;

/** Checks whether Docker Compose is installed and its engine responds. */
export function hasCompose(): boolean {
  return spawnSync('docker', ['compose', 'ls']).status === 0;
}

/** A copy of the Compose files, with its own project name and backup volume. */
export class ComposeProject {
  readonly #folder = mkdtempSync(path.join(tmpdir(), 'undermoon-compose-'));
  readonly #guide: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(image: string) {
    for (const file of ['compose.yaml', 'compose.scale-out.yaml'])
      copyFileSync(path.join(REPOSITORY, file), path.join(this.#folder, file));
    this.#guide = readFileSync(path.join(REPOSITORY, 'docs/guides/docker.md'), 'utf8')
      .replaceAll('undermoon-backup', BACKUP_VOLUME)
      .replaceAll(/localhost\/undermoon:\S+/g, image);
    this.#env = {
      ...process.env,
      COMPOSE_PROJECT_NAME: NAME,
      UNDERMOON_IMAGE: image,
      // The caller's own backup must stay untouched.
      UNDERMOON_BACKUP_VOLUME: BACKUP_VOLUME,
      UNDERMOON_BACKUP_LOCATION: '',
    };
  }

  /** Returns the lines of a shell block under a heading of docs/guides/docker.md. */
  readGuide(heading: string, index = 0): string[] {
    const section = this.#guide.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`));
    const block = section?.match(/(?<=```sh\n)[^]*?(?=\n```)/g)?.[index];
    return block?.split('\n') ?? assert.fail(`the guide has no commands under "${heading}"`);
  }

  /** Runs lines of Bash in the project's directory and returns their output. Rejects if one fails. */
  async run(...lines: readonly string[]): Promise<string> {
    const script = ['exec < /dev/null', ...lines].join('\n');
    const options = { timeoutMs: COMMAND_MS, cwd: this.#folder, env: this.#env };
    const { code, stdout, stderr } = await runTool('bash', ['-ec', script], options);
    if (code !== 0) throw new Error(`exit code ${code}: ${lines.join('\n')}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Like `run`, for one command in a service's container. */
  exec(service: string, command: string): Promise<string> {
    return this.run(`docker compose exec -T ${service} ${command}`);
  }

  readLogs(): Promise<string> {
    return this.run(`${ALL_PROFILES} logs --tail 20`, `${ALL_PROFILES} ps --all`);
  }

  /** Removes the containers, networks and volumes, including those that an interrupted run has left. */
  async remove(): Promise<void> {
    await this.run(
      `${ALL_PROFILES} -f compose.yaml -f compose.scale-out.yaml down --volumes --timeout 0`,
      `docker volume rm --force ${BACKUP_VOLUME}`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.remove();
    rmSync(this.#folder, { recursive: true });
  }
}
