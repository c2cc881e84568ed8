import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { findEngine, until } from '@undermoon/testkit';
import { askText } from '../node-facts.ts';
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
    const words = [...network.on(host), process.execPath, programFile('undermoon-proxy'), ...flags];
    this.proxy = new HostProcess({ name: `${host.name}-proxy`, words });
    this.servers = SERVER_PORTS.map((port) => {
      const name = `${host.name}-redis-${port}`;
      const cwd = path.join(LAB_DIR, name);
      mkdirSync(cwd);
      const settings = ['--port', `${port}`, '--bind', host.ip, '--protected-mode', 'no'];
      return new HostProcess({
        name,
        cwd,
        words: [...network.on(host), serverFile(), ...settings],
      });
    });
  }

  get processes(): readonly HostProcess[] {
    return [...this.servers, this.proxy];
  }

  /** Starts what does not run. */
  start(): void {
    for (const process_ of this.processes) process_.start();
  }

  /** As a loss of power: all of it ends at once. What was written to files stays. */
  async kill(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
  }

  /** Removes the files of its Redis servers, which do not run. */
  loseData(): void {
    for (const { name } of this.servers) {
      const dir = path.join(LAB_DIR, name);
      for (const file of readdirSync(dir)) rmSync(path.join(dir, file), { recursive: true });
    }
  }

  /** Ends its Redis servers and removes their data. At their next start they write an append-only file or not. */
  async emptyServers(isDurable: boolean): Promise<void> {
    for (const server of this.servers) {
      await server.kill();
      await server.use(isDurable ? ['--appendonly', 'yes'] : []);
    }
    this.loseData();
  }

  async untilAnswers(timeoutMs: number): Promise<void> {
    for (const address of [...this.serverAddresses, this.proxyAddress]) {
      const answers = async (): Promise<boolean> => (await askText(address, 'PING')) === 'PONG';
      await until(`${address} answers`, answers, { timeoutMs });
    }
  }
}

/** The engine under a name that makes it a server. */
function serverFile(): string {
  const file = path.join(LAB_DIR, 'redis-server');
  if (!existsSync(file)) symlinkSync(findEngine().path, file);
  return file;
}
