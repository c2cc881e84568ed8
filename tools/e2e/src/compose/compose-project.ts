import { execFileSync, spawnSync } from 'node:child_process';
import type { ContainerEngine } from '@undermoon/release/image/engine';

const ALL_PROFILES = ['--profile', 'backup', '--profile', 'restore'];

/** A Compose implementation and its container engine. */
export interface ComposeTool {
  readonly engine: ContainerEngine;
  readonly args: readonly string[];
}

/** Finds a working Docker Compose or podman-compose that supports profiles. Returns `null` if there is none. */
export function findComposeTool(): ComposeTool | null {
  const tools: readonly ComposeTool[] = [
    { engine: 'docker', args: ['docker', 'compose'] },
    { engine: 'podman', args: ['podman-compose'] },
  ];
  const succeeds = (args: readonly string[]): boolean =>
    spawnSync(args[0] ?? '', args.slice(1)).status === 0;
  return (
    tools.find(
      ({ engine, args }) =>
        succeeds([engine, 'info']) && succeeds([...args, ...ALL_PROFILES, 'version']),
    ) ?? null
  );
}

/** The containers, volumes and the network of one Compose file. */
export class ComposeProject {
  readonly #tool: ComposeTool;
  readonly #name: string;
  readonly #file: string;
  readonly #backupVolume: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(options: {
    readonly tool: ComposeTool;
    readonly name: string;
    readonly file: string;
    /** Environment variables for interpolation in the Compose file. */
    readonly variables: Readonly<Record<string, string>>;
  }) {
    this.#tool = options.tool;
    this.#name = options.name;
    this.#file = options.file;
    this.#backupVolume = `${options.name}-backup`;
    // The caller's own backup must stay untouched.
    const backup = { UNDERMOON_BACKUP_VOLUME: this.#backupVolume, UNDERMOON_BACKUP_LOCATION: '' };
    this.#env = { ...process.env, ...backup, ...options.variables };
  }

  up(): void {
    this.#compose('up', '--detach');
  }

  /** Creates the external volume and starts the profile `backup`. */
  startBackup(): void {
    this.#call([this.#tool.engine, 'volume', 'create', this.#backupVolume]);
    this.#compose('--profile', 'backup', 'up', '--detach', '--no-recreate');
  }

  /** Restores the newest point of the backup. Throws if that fails. */
  restore(): void {
    this.#compose('--profile', 'restore', 'run', '--rm', '-T', 'restore', '--yes');
  }

  removeBackup(): void {
    this.#call([this.#tool.engine, 'volume', 'rm', '--force', this.#backupVolume]);
  }

  restart(): void {
    this.#compose('restart');
  }

  /** Removes the containers, the network and all volumes but the backup. */
  remove(): void {
    this.#compose(...ALL_PROFILES, 'down', '--volumes');
  }

  /** Runs a command in a service's container and returns its output. Throws if it fails. */
  run(service: string, ...command: readonly string[]): string {
    // podman-compose 1.0 mixes its own messages into the output, and exits with 0 if the command fails.
    return this.#call([this.#tool.engine, 'exec', this.#findContainer(service), ...command]);
  }

  logs(): string {
    return this.#compose(...ALL_PROFILES, 'logs', '--tail', '20');
  }

  /** Kills services simultaneously, as the loss of their host would. */
  kill(services: readonly string[]): void {
    this.#onContainers('kill', services);
  }

  start(services: readonly string[]): void {
    this.#onContainers('start', services);
  }

  // Use the engine directly: some podman-compose versions lack `kill`, and it handles services one at a time.
  #onContainers(what: string, services: readonly string[]): void {
    const ids = services.map((service) => this.#findContainer(service));
    this.#call([this.#tool.engine, what, ...ids]);
  }

  #findContainer(service: string): string {
    const labels = [`project=${this.#name}`, `service=${service}`];
    const filters = labels.flatMap((label) => ['--filter', `label=com.docker.compose.${label}`]);
    const id = this.#call([this.#tool.engine, 'ps', '--all', '--quiet', ...filters]).trim();
    if (!/^\w+$/.test(id)) throw new Error(`${service} has no container: ${id}`);
    return id;
  }

  #compose(...args: readonly string[]): string {
    return this.#call([...this.#tool.args, '-f', this.#file, '-p', this.#name, ...args]);
  }

  #call([command = '', ...rest]: readonly string[]): string {
    return execFileSync(command, rest, { env: this.#env, encoding: 'utf8', stdio: 'pipe' });
  }
}
