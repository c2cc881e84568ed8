import { execFileSync, spawnSync } from 'node:child_process';
import type { ContainerEngine } from '../image/engine.ts';

/** What runs Compose files here. */
export interface ComposeTool {
  readonly engine: ContainerEngine;
  readonly words: readonly string[];
}

/** Null: there is none that could start a container. */
export function findComposeTool(): ComposeTool | null {
  const tools: readonly ComposeTool[] = [
    { engine: 'docker', words: ['docker', 'compose'] },
    { engine: 'podman', words: ['podman-compose'] },
  ];
  const answers = (words: readonly string[]): boolean =>
    spawnSync(words[0] ?? '', words.slice(1)).status === 0;
  return (
    tools.find(
      ({ engine, words }) => answers([engine, 'info']) && answers([...words, 'version']),
    ) ?? null
  );
}

/** The containers, volumes and the network of one Compose file. */
export class ComposeProject {
  readonly #tool: ComposeTool;
  readonly #name: string;
  readonly #file: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(options: {
    readonly tool: ComposeTool;
    readonly name: string;
    readonly file: string;
    /** What the file takes from the environment. */
    readonly variables: Readonly<Record<string, string>>;
  }) {
    this.#tool = options.tool;
    this.#name = options.name;
    this.#file = options.file;
    this.#env = { ...process.env, ...options.variables };
  }

  up(): void {
    this.#compose('up', '--detach');
  }

  restart(): void {
    this.#compose('restart');
  }

  /** Removes everything, the data too. */
  remove(): void {
    this.#compose('down', '--volumes');
  }

  /** The output of a command in the container of a service; the error has it when it fails. */
  run(service: string, ...command: readonly string[]): string {
    return this.#compose('exec', '-T', service, ...command);
  }

  logs(): string {
    return this.#compose('logs', '--tail', '20');
  }

  /** Ends services as the loss of their host would: all at once. */
  kill(services: readonly string[]): void {
    this.#onContainers('kill', services);
  }

  start(services: readonly string[]): void {
    this.#onContainers('start', services);
  }

  // Not every podman-compose has `kill`, and it goes through services one by one.
  #onContainers(what: string, services: readonly string[]): void {
    const { engine } = this.#tool;
    const ids = services.map((service) => {
      const labels = [`project=${this.#name}`, `service=${service}`];
      const filters = labels.flatMap((label) => ['--filter', `label=com.docker.compose.${label}`]);
      const id = this.#call([engine, 'ps', '--all', '--quiet', ...filters]).trim();
      if (!/^\w+$/.test(id)) throw new Error(`${service} has no container: ${id}`);
      return id;
    });
    this.#call([engine, what, ...ids]);
  }

  #compose(...words: readonly string[]): string {
    return this.#call([...this.#tool.words, '-f', this.#file, '-p', this.#name, ...words]);
  }

  #call([command = '', ...rest]: readonly string[]): string {
    return execFileSync(command, rest, { env: this.#env, encoding: 'utf8', stdio: 'pipe' });
  }
}
