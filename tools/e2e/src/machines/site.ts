import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import path from 'node:path';
import { type AdminOptions, getStatus } from '@undermoon/admin';
import { findEngine, findEtcd, until } from '@undermoon/testkit';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { Network } from '../chaos/network.ts';
import { lastLines } from '../last-lines.ts';
import { programFile, type ProgramName } from '../programs.ts';
import { readGuide, type Guide } from './guide.ts';
import { Machine } from './machine.ts';

export const CREDENTIALS = '/etc/undermoon/credentials';
/** Where docs/guides/hardening.md keeps the secrets that no service needs. */
export const ADMIN_DIR = '/etc/undermoon/admin';

const GUIDES = new URL('../../../../docs/guides/', import.meta.url);
const BIN_DIR = path.join(LAB_DIR, 'bin');
const SYSTEMD_SOCKET = path.join(LAB_DIR, 'systemd.sock');
const PROGRAMS: readonly ProgramName[] = [
  'undermoon',
  'undermoon-proxy',
  'undermoon-coordinator',
  'undermoon-broker',
];
const START_MS = 120_000;
/** Passes its arguments to `Site`, and exits with code 1 unless that succeeds. */
const SYSTEMCTL = `require("http").get({ socketPath: "${SYSTEMD_SOCKET}", path: "/" + process.argv.slice(1).join("/") },
  (response) => process.exit(response.statusCode === 200 ? 0 : 1))`;

/** The three machines of docs/guides/machines.md. */
export class Site {
  readonly network: Network;
  readonly machines: readonly [Machine, Machine, Machine];
  readonly #guide: Guide;

  private constructor(network: Network, machines: Site['machines']) {
    this.network = network;
    this.machines = machines;
    this.#guide = readGuide(this.readPage('machines.md'));
  }

  static async boot(): Promise<Site> {
    const network = new Network();
    const boot = (name: string): Promise<Machine> => Machine.boot(network, name);
    const site = new Site(network, [await boot('one'), await boot('two'), await boot('three')]);
    site.#installPrograms();
    await site.#serveSystemctl();
    return site;
  }

  /** Reads a guide and replaces its example addresses with those of the lab. */
  readPage(name: string): string {
    return readFileSync(new URL(name, GUIDES), 'utf8').replaceAll(
      /\b10\.0\.0\.([123])\b/g,
      (_, number: string) => this.machines[Number(number) - 1]?.host.ip ?? '',
    );
  }

  /** Reads the first line of a credentials file on the last machine. */
  readSecret(name: string): string {
    return this.machines[2].readFile(`${CREDENTIALS}/${name}`).split('\n')[0] ?? '';
  }

  /** Follows the guide up to the point where it starts the services. */
  install(): void {
    const { files, commands } = this.#guide;
    for (const line of commands.get('Generate the credentials') ?? []) this.machines[0].run(line);
    for (const machine of this.machines) {
      for (const [file, text] of files) {
        machine.writeFile(file, text.replace(/^ADDRESS=.*$/m, `ADDRESS=${machine.host.ip}`));
      }
      for (const line of commands.get('On every machine') ?? []) {
        if (!line.startsWith('systemctl ')) machine.run(line);
      }
    }
  }

  /** Starts the services and creates the cluster. Returns the guide's last command, which runs a client. */
  start(): string {
    const { commands } = this.#guide;
    for (const machine of this.machines) {
      for (const line of commands.get('On every machine') ?? []) {
        if (line.startsWith('systemctl ')) machine.run(line);
      }
    }
    const onFirst = commands.get('On the first machine') ?? [];
    for (const line of onFirst.slice(0, -1)) {
      console.info(`# ${line}\n${this.machines[0].run(line)}`);
    }
    return onFirst.at(-1) ?? '';
  }

  /** Options for the admin library, with the credentials that are in use now. */
  #getAdminOptions(): AdminOptions {
    return {
      broker: `${this.machines[2].host.ip}:7799`,
      token: this.readSecret('broker-token'),
      credentials: {
        proxies: { username: 'undermoon', password: this.readSecret('control-password') },
        servers: { username: null, password: this.readSecret('redis-password') },
      },
    };
  }

  async waitUntilHealthy(): Promise<void> {
    const isHealthy = async (): Promise<boolean> => {
      const [cluster] = (await getStatus(this.#getAdminOptions())).clusters;
      if (cluster?.isHealthy === true) return true;
      throw new Error(cluster?.problems.join('; ') ?? 'no cluster');
    };
    await until('the cluster is healthy', isHealthy, { timeoutMs: START_MS, intervalMs: 100 });
  }

  printLogs(): void {
    for (const machine of this.machines) {
      for (const { name, log } of machine.services.values()) {
        console.error(`--- ${name}\n${lastLines(log)}`);
      }
    }
  }

  /** Adds wrappers for this repository's programs, Redis and etcd to PATH, and an `ssh` that enters a machine. */
  #installPrograms(): void {
    const logins = this.machines.map(({ host, enter }) => `${host.ip}) on='${enter.join(' ')}';;`);
    const login = 'exec $on env -i "PATH=$PATH" "HOST=$host" bash -c "$*"';
    const wrappers = new Map([
      ['redis-server', `exec -a redis-server '${findEngine().path}' "$@"`],
      ['etcd', `exec '${findEtcd()}' "$@"`],
      ['ssh', `host=$1; shift; case $host in ${logins.join(' ')} *) exit 255;; esac; ${login}`],
      ['systemctl', `exec '${process.execPath}' -e '${SYSTEMCTL}' "$HOST" "$@"`],
    ]);
    for (const program of PROGRAMS) {
      wrappers.set(program, `exec '${process.execPath}' '${programFile(program)}' "$@"`);
    }
    mkdirSync(BIN_DIR);
    for (const [name, command] of wrappers) {
      writeFileSync(path.join(BIN_DIR, name), `#!/bin/bash\n${command}\n`, { mode: 0o755 });
    }
    process.env['PATH'] = `${BIN_DIR}:${process.env['PATH']}`;
  }

  /** Handles `ssh <host> systemctl restart <units>`. */
  async #serveSystemctl(): Promise<void> {
    const run = async ([ip, verb, ...units]: readonly string[]): Promise<void> => {
      if (verb === 'daemon-reload') return;
      const machine = this.machines.find(({ host }) => host.ip === ip);
      if (verb !== 'restart' || machine === undefined) throw new Error(`cannot ${verb} on ${ip}`);
      await Promise.all(units.map((unit) => machine.restart(unit)));
    };
    const server = createServer(({ url = '' }, response) => {
      run(url.slice(1).split('/')).then(
        () => response.end(),
        (error: unknown) => {
          console.error(error);
          response.writeHead(500).end();
        },
      );
    });
    await once(server.listen(SYSTEMD_SOCKET), 'listening');
  }
}
