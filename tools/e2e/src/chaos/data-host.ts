import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { findEngine, until } from '@undermoon/testkit';
import { queryText } from '../query-node.ts';
import { programFile } from '../programs.ts';
import { LAB_DIR } from './enter-lab.ts';
import { HostProcess } from './host-process.ts';
import type { Host, Network } from './network.ts';

const PROXY_PORT = 6001;
const SERVER_PORTS = [7001, 7002];

/** A host with a proxy and its two Redis servers. */
export class DataHost {
  readonly host: Host;
  readonly proxyAddress: string;
  readonly serverAddresses: readonly string[];
  readonly proxy: HostProcess;
  readonly servers: readonly HostProcess[];

  constructor(network: Network, host: Host) {
    this.host = host;
    this.proxyAddress = `${host.ip}:${PROXY_PORT}`;
    this.serverAddresses = SERVER_PORTS.map((port) => `${host.ip}:${port}`);
    const flags = ['--address', this.proxyAddress, '--exit-with-parent'];
    const args = [...network.on(host), process.execPath, programFile('undermoon-proxy'), ...flags];
    this.proxy = new HostProcess({ name: `${host.name}-proxy`, args });
    this.servers = SERVER_PORTS.map((port) => {
      const name = `${host.name}-redis-${port}`;
      const cwd = path.join(LAB_DIR, name);
      mkdirSync(cwd);
      const settings = ['--port', `${port}`, '--bind', host.ip, '--protected-mode', 'no'];
      return new HostProcess({
        name,
        cwd,
        args: [...network.on(host), serverFile(), ...settings],
      });
    });
  }

  get processes(): readonly HostProcess[] {
    return [...this.servers, this.proxy];
  }

  /** Starts any process that is not running. */
  start(): void {
    for (const process_ of this.processes) process_.start();
  }

  /** Kills all processes at once, as in a power failure. Files are kept. */
  async kill(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
  }

  /** Deletes the files of the Redis servers, which must be stopped. */
  loseData(): void {
    for (const { name } of this.servers) {
      const dir = path.join(LAB_DIR, name);
      for (const file of readdirSync(dir)) rmSync(path.join(dir, file), { recursive: true });
    }
  }

  /** Kills the Redis servers and deletes their data. `isDurable` enables the append-only file for their next start. */
  async emptyServers(isDurable: boolean): Promise<void> {
    for (const server of this.servers) {
      await server.kill();
      await server.use(isDurable ? ['--appendonly', 'yes'] : []);
    }
    this.loseData();
  }

  async untilResponsive(timeoutMs: number): Promise<void> {
    for (const address of [...this.serverAddresses, this.proxyAddress]) {
      const responds = async (): Promise<boolean> => (await queryText(address, 'PING')) === 'PONG';
      await until(`${address} responds`, responds, { timeoutMs });
    }
  }
}

/** Returns a symlink to the server binary, named so that it runs as a server. */
function serverFile(): string {
  const file = path.join(LAB_DIR, 'redis-server');
  if (!existsSync(file)) symlinkSync(findEngine().path, file);
  return file;
}
