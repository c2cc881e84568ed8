import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import type { ProxyReport } from '@undermoon/cluster-meta';

type MachineIdentity = Pick<ProxyReport, 'kernelId' | 'networkId'>;

/** Cached after the first successful read. */
let identity: MachineIdentity | undefined;

/** Returns what reveals that two proxies run on one machine, whatever their addresses. It is empty without /proc. */
export function getMachineIdentity(): MachineIdentity {
  try {
    // Containers on one machine share the kernel's boot ID. The inode identifies the network namespace.
    identity ??= {
      kernelId: createHash('sha256')
        .update(readFileSync('/proc/sys/kernel/random/boot_id'))
        .digest('hex')
        .slice(0, 16),
      networkId: String(statSync('/proc/self/ns/net').ino),
    };
    return identity;
  } catch {
    return {};
  }
}
