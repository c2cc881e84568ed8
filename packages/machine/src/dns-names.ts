// etcd holds the cluster's DNS names. `Machine.listMembers` copies them into a machine's state, and `Machine.save`
// reissues its certificate. No machine can run a command on another, so the others get them from `syncMachine`.
import { MachineError } from './errors.ts';
import type { MachineOptions } from './host.ts';
import { PORTS } from './layout.ts';
import { DNS_NAMES_KEY, hasHosts, openMachine, runOnHost, type Machine } from './machine.ts';
import { RELOAD_MS } from './rotate.ts';

/** They are part of every TLS handshake. */
const NAMES_MAX = 16;
/** RFC 1123. The last label starts with a letter, so that a name cannot pass for the address of another machine. */
const HOST_NAME = /^(?=.{1,253}$)(?:(?!-)[a-z\d-]{1,63}(?<!-)\.)*[a-z][a-z\d-]{0,62}(?<!-)$/;
/** Exceeds the interval of undermoon-sync.timer. */
const SYNC_WAIT_MS = 12 * 60_000;

/** Options of `setDnsNames`. */
export interface DnsNameOptions extends MachineOptions {
  /** Up to 16 lower-case host names, without wildcards. They replace the current ones. */
  readonly dnsNames: readonly string[];
}

/**
 * Sets the DNS names that every machine's certificate holds, and waits until each proxy presents them, which can take
 * ten minutes. It restarts nothing.
 * @throws MachineError INVALID_OPTION, or FAILED if a machine keeps other names or does not respond
 */
export function setDnsNames(options: DnsNameOptions): Promise<void> {
  return runOnHost(options, ['dnsNames'], async (host) => {
    const { dnsNames } = options;
    checkDnsNames(dnsNames);
    const machine = await openMachine(host, { lock: true });
    const addresses = await machine.listAddresses();
    await storeDnsNames(machine, dnsNames);
    await machine.save({ dnsNames });
    await host.unlock();
    let silent: string[] = [];
    const findProblem = async (): Promise<string | null> => {
      const served = await Promise.all(
        addresses.map((each) =>
          host.system.fetchAltNames(each, PORTS.standalone).catch(() => null),
        ),
      );
      silent = addresses.filter((_, index) => served[index] === null);
      const behind = addresses.filter(
        (each, index) => served[index] !== null && !hasHosts(served[index], [each, ...dnsNames]),
      );
      if (behind.length === 0) return null;
      return `${behind.join(', ')} should get them within ten minutes, or at once if you run "undermoon machine sync" there`;
    };
    await host.retry('wait until every machine serves the names', findProblem, SYNC_WAIT_MS);
    // A handshake reaches only one thread of a proxy.
    await host.system.sleep(RELOAD_MS);
    const text = `the proxy on ${silent.join(', ')} does not respond. Its machine gets the names when it boots, or within ten minutes of reaching etcd`;
    if (silent.length > 0) throw new MachineError('FAILED', text);
  });
}

export function storeDnsNames(machine: Machine, names: readonly string[]): Promise<void> {
  return machine.host.step('store the DNS names in etcd', () =>
    machine.withEtcd((etcd) => etcd.put(DNS_NAMES_KEY, names.join())),
  );
}

/** A wildcard would let any service of a machine pose as every host of the domain, to clients that trust the CA. */
export function checkDnsNames(names: readonly string[]): void {
  const invalid = names.find((name) => !HOST_NAME.test(name));
  if (invalid === undefined && names.length <= NAMES_MAX) return;
  const problem = invalid === undefined ? 'too many DNS names' : `invalid DNS name "${invalid}"`;
  const fix = `Give up to ${NAMES_MAX} lower-case names such as redis.example.com, without wildcards, ports or IP addresses`;
  throw new MachineError('INVALID_OPTION', `${problem}. ${fix}`);
}
