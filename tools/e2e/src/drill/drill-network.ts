import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { type Heal, type Host, Network } from '../chaos/network.ts';
import type { NetworkFault } from './plan.ts';

const LIBRARY = path.join(LAB_DIR, 'clock-offset.so');

/** A lab network in which each host has its own firewall and wall clock. It needs a C compiler. */
export class DrillNetwork extends Network {
  constructor() {
    super();
    const source = path.join(import.meta.dirname, 'clock-offset.c');
    execFileSync('cc', ['-shared', '-fPIC', '-O2', '-o', LIBRARY, source, '-ldl']);
  }

  override on(host: Host): readonly string[] {
    const file = getClockFile(host);
    if (!existsSync(file)) writeFileSync(file, Int32Array.of(0));
    return [...super.on(host), 'env', `LD_PRELOAD=${LIBRARY}`, `CLOCK_OFFSET_FILE=${file}`];
  }

  /** Steps the wall clock of a host's processes. etcd is unaffected, because Go bypasses the C library. */
  shiftClock(host: Host, seconds: number): Heal {
    const set = (value: number): void =>
      writeFileSync(getClockFile(host), Int32Array.of(value), { flag: 'r+' });
    set(seconds);
    return () => set(0);
  }

  /**
   * Blocks new and established connections to some ports of a host, from the address `source` or else from anywhere,
   * including the host itself. Without ports, it blocks all traffic with other hosts. A host has one filter at a time.
   */
  filter(host: Host, fault: NetworkFault, ports: readonly number[], source?: string): Heal {
    const match = (address: string, port: string): string =>
      `${source === undefined ? '' : `ip ${address} ${source}`} tcp ${port} { ${ports.join()} }`;
    const [input, output] =
      ports.length === 0
        ? ['iifname eth0 ip protocol tcp', 'oifname eth0 ip protocol tcp']
        : [match('saddr', 'dport'), match('daddr', 'sport')];
    const action = fault === 'reject' ? 'tcp flags & rst == 0 reject with tcp reset' : 'drop';
    const run = (script: string): void => {
      const [command = '', ...args] = super.on(host);
      execFileSync(command, [...args, 'nft', '-f', '-'], { input: `${script}\n` });
    };
    run(`table ip drill {
      chain input {
        type filter hook input priority 0
        ${fault === 'one-way loss' ? '' : `${input} ${action}`}
      }
      chain output {
        type filter hook output priority 0
        ${output} ${action}
      }
    }`);
    return () => run('delete table ip drill');
  }
}

function getClockFile({ name }: Host): string {
  return path.join(LAB_DIR, `${name}.clock`);
}
