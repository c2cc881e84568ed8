import { X509Certificate } from 'node:crypto';
import { createClusterAccess, listProxies, type AdminOptions } from '@undermoon/admin';
import { runOperation, toAddress, withProbe } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { EtcdMember } from '@undermoon/broker-core/etcd';
import { findUnknownOption, getErrorMessage, type TlsOptions } from '@undermoon/runtime';

import { issueCertificate, type Certificate } from './certificates.ts';
import { listBrokers, renderConfigs, renderCredentials } from './config-files.ts';
import { MachineError, refuse } from './errors.ts';
import { Host, succeeds, type MachineOptions } from './host.ts';
import {
  CONTROL_SERVICES,
  getRedisSocketPath,
  listRedisPorts,
  PATHS,
  PORTS,
  type ControlService,
} from './layout.ts';
import { checkReadable, listAccepted, type MachineState } from './state.ts';
import type { Etcd } from './system.ts';
import { renderUnits } from './unit-files.ts';

const CERTIFICATE_DAYS = 90;
/** A day before `undermoon status` would warn. */
const RENEWAL_MS = 31 * 86_400_000;
/** The wrapper enables the AOF just after the snapshot has loaded. If it stays off this long, an operator wants that. */
const AOF_ENABLE_MS = 5000;
export const ETCD_TLS: TlsOptions = {
  caFile: PATHS.etcdCa,
  certFile: PATHS.etcdCertificate,
  keyFile: PATHS.etcdCertificate,
};
const QUORUM_FIX =
  'A majority of the control machines must be reachable and run undermoon-etcd. If a majority is lost for good, run "undermoon machine recover" on a surviving one';

/** The etcd keys of this package. The brokers' keys have another prefix. */
export const ETCD_PREFIX = '/undermoon-machines/';

/** The cluster's DNS names, separated by commas. Absent until `init` has stored them. */
export const DNS_NAMES_KEY: string = `${ETCD_PREFIX}dns-names`;

export interface Member extends EtcdMember {
  readonly address: string;
}

/** The entry point of every operation. It rejects only with a `MachineError`, and releases the machine's lock. */
export async function runOnHost<Options extends MachineOptions, Result>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  operation: (host: Host) => Promise<Result>,
): Promise<Result> {
  const unknown = findUnknownOption(options, ['dryRun', 'onProgress', 'system', ...ownOptions]);
  if (unknown !== null) throw new MachineError('INVALID_OPTION', unknown);
  const host = new Host(options);
  try {
    return await operation(host);
  } catch (cause) {
    if (cause instanceof MachineError) throw cause;
    throw new MachineError('FAILED', getErrorMessage(cause), { cause });
  } finally {
    await host.unlock();
  }
}

/** Returns `null` if the machine has not been set up. */
export async function readState(host: Host): Promise<MachineState | null> {
  const text = await host.read(PATHS.state);
  if (text === undefined) return null;
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only this package writes the file
  const state = JSON.parse(text) as MachineState;
  checkReadable(PATHS.state, state);
  return state;
}

/** Loads the state. To change it, an operation must hold the lock. */
export async function openMachine(
  host: Host,
  { lock = false, checksAddress = true }: { lock?: boolean; checksAddress?: boolean } = {},
): Promise<Machine> {
  if (!host.system.isRoot()) refuse('the command must run as root. Repeat it with sudo');
  if (lock) await host.lock();
  const state = await readState(host);
  if (state === null)
    refuse(
      'this machine belongs to no cluster. Run "undermoon init <name>", or the join command that "undermoon machine invite" prints on a member',
    );
  if (checksAddress) requireAddress(host, state);
  return new Machine(host, state);
}

/** Without its address, a machine would look like a lost quorum, and the advice for that can cost data. */
export function requireAddress({ system }: Host, { address, formerAddresses }: MachineState): void {
  if (formerAddresses !== undefined)
    refuse('this machine has not finished changing its address. Run "undermoon machine readdress"');
  const own = system.listAddresses();
  // An interface without a carrier is not listed.
  if (own.length === 0 || own.includes(address)) return;
  refuse(
    `this machine's address has changed from ${address} to ${own.join(' or ')}. Restore the old one, or run "undermoon machine readdress${own.length === 1 ? '' : ' --address <ip>'}". Both keep the data`,
  );
}

export function getAdminOptions(
  host: Host,
  state: Pick<MachineState, 'address' | 'bundle' | 'controlMachines' | 'rotation'>,
): AdminOptions {
  const [secrets] = listAccepted(state, 'secrets');
  return {
    broker: listBrokers(state).join(),
    token: secrets.brokerToken,
    credentials: {
      proxies: { username: 'undermoon', password: secrets.controlPassword },
      servers: { username: null, password: secrets.redisPassword },
    },
    tls: {
      ca: listAccepted(state, 'authorities')
        .map(({ ca }) => ca.cert)
        .join(''),
    },
    backendTls: true,
    ...host.system.adminOptions,
  };
}

/** This machine: its state, the files that follow from it, and its access to the cluster. */
export class Machine {
  readonly host: Host;
  state: MachineState;
  readonly #etcdTls: TlsOptions;

  constructor(host: Host, state: MachineState, etcdTls: TlsOptions = ETCD_TLS) {
    this.#etcdTls = etcdTls;
    this.host = host;
    this.state = state;
  }

  get proxyAddress(): string {
    return `${this.state.address}:${PORTS.proxy}`;
  }

  get redisPorts(): number[] {
    return listRedisPorts(this.state.size.servers);
  }

  get admin(): AdminOptions {
    return getAdminOptions(this.host, this.state);
  }

  /** Stores the state first, so that a repeated command derives the same credentials. Renews certificates as needed. */
  async save(changes: Partial<MachineState> = {}): Promise<void> {
    this.state = { ...this.state, ...changes };
    const [{ ca, crossCertificates, etcdCa }] = listAccepted(this.state, 'authorities');
    const chain = crossCertificates || ca.cert;
    const certificate = await this.#renew(PATHS.certificate, ca, chain, this.state.dnsNames);
    const etcdCertificate = await this.#renew(PATHS.etcdCertificate, etcdCa, '');
    // The operator may have added keys, without which a part of the archive would be lost.
    const backupKeys =
      (await this.host.read(PATHS.backupKey)) ?? `${this.state.bundle.backupKey}\n`;
    await this.host.write(`the state and credentials in ${PATHS.config}`, [
      { path: PATHS.state, text: `${JSON.stringify(this.state, null, 2)}\n`, group: 'root' },
      ...renderCredentials(this.state),
      { path: PATHS.backupKey, text: backupKeys, group: 'root' },
      { path: PATHS.certificate, text: certificate, group: 'undermoon' },
      { path: PATHS.etcdCertificate, text: etcdCertificate, group: 'undermoon-control' },
    ]);
  }

  /** Like `save`, but also writes the units and their configuration. It restarts nothing. */
  async configure(changes: Partial<MachineState> = {}): Promise<void> {
    await this.save(changes);
    const files = [...renderConfigs(this.state), ...renderUnits(this.state)];
    await this.host.write('the units and their configuration', files);
    await this.host.systemctl('daemon-reload');
  }

  /** Unlike the other services, Redis does not notice changed files. Its socket works even after a certificate expired. */
  reloadRedis(): Promise<void> {
    const passwords = listAccepted(this.state, 'secrets').map((each) => `>${each.redisPassword}`);
    const commands = [
      ['CONFIG', 'SET', 'tls-cert-file', PATHS.certificate],
      ['ACL', 'SETUSER', 'default', 'resetpass', ...passwords],
    ];
    const reload = async (port: number): Promise<void> => {
      const address = `${this.state.address}:${port}`;
      const socketPath = getRedisSocketPath(port);
      // A stopped server reads the files when it starts.
      if (!this.host.exists(socketPath)) return;
      const credentials = this.admin.credentials?.servers;
      for (const args of commands)
        await this.host.system.sendCommand({ address, socketPath, credentials }, args);
    };
    return this.host.step('reload the credentials in Redis', () =>
      Promise.all(this.redisPorts.map(reload)),
    );
  }

  withBroker<T>(request: (broker: BrokerClient) => Promise<T>, address?: string): Promise<T> {
    const only = address === undefined ? {} : { broker: `${address}:${PORTS.broker}` };
    return runOperation({ ...this.admin, ...only }, [], ({ broker }) => request(broker));
  }

  async withEtcd<T>(
    request: (etcd: Etcd) => Promise<T>,
    addresses: readonly string[] = this.state.controlMachines,
  ): Promise<T> {
    const endpoints = addresses.map((address) => `https://${address}:${PORTS.etcd}`);
    const etcd = this.host.system.connectEtcd(endpoints, this.#etcdTls);
    try {
      return await request(etcd);
    } finally {
      await etcd.close();
    }
  }

  /** Lists etcd's members, and uses its voters for later requests. It also fetches the DNS names for the next `save`. */
  async listMembers(timeoutMs = 60_000): Promise<Member[]> {
    const listed = await this.withEtcd(async (etcd) => {
      const cancel = this.host.system.repeat(timeoutMs, () => void etcd.close());
      // The list is local to a member. A linearizable read selects one that has a quorum, and brings it up to date.
      const names = (await etcd.getPrefix(DNS_NAMES_KEY).finally(cancel)).get(DNS_NAMES_KEY);
      if (names !== undefined)
        this.state = { ...this.state, dnsNames: names.match(/[^,]+/g) ?? [] };
      return etcd.listMembers();
    }).catch((cause: unknown) => {
      throw new Error(`${getErrorMessage(cause)}. ${QUORUM_FIX}`, { cause });
    });
    const members = listed.map((each) => ({
      ...each,
      address: new URL(each.peerUrls.join()).hostname,
    }));
    const voters = members.flatMap(({ isLearner, address }) => (isLearner ? [] : address));
    this.state = { ...this.state, controlMachines: voters.toSorted() };
    return members;
  }

  /** The addresses of all machines: those of the broker's proxies and of etcd's members. */
  async listAddresses(): Promise<string[]> {
    const all = [...(await this.listMembers()), ...(await listProxies(this.admin))];
    const addresses = new Set(all.map(({ address }) => address.replace(/:\d+$/, '')));
    return [...addresses].toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  }

  /** Checks whether a machine's etcd member responds, even without a quorum. */
  isEtcdRunning(address: string): Promise<boolean> {
    return succeeds(this.withEtcd((etcd) => etcd.getStatus(), [address]));
  }

  /** Returns why a service of a control machine does not work, or `null`. */
  async checkService(
    service: ControlService,
    address: string = this.state.address,
  ): Promise<string | null> {
    const probes = {
      etcd: () => this.withEtcd((etcd) => etcd.getPrefix(ETCD_PREFIX), [address]),
      broker: () => this.withBroker((broker) => broker.epoch(), address),
      coordinator: () => this.host.system.checkHealth(`${address}:${PORTS.coordinatorMetrics}`),
    };
    if (await succeeds(probes[service]())) return null;
    return describeUnresponsive(service, address);
  }

  /** Returns the first problem in the control plane of these machines, or `null`. */
  async checkControl(addresses: readonly string[]): Promise<string | null> {
    const checks = CONTROL_SERVICES.flatMap((service) =>
      addresses.map((address) => this.checkService(service, address)),
    );
    return (await Promise.all(checks)).find((problem) => problem !== null) ?? null;
  }

  /** Returns which of this machine's Redis servers and proxy does not respond, or `null`. */
  async checkDataServices(): Promise<string | null> {
    const { proxies, servers } = createClusterAccess(this.admin);
    const { address } = this.state;
    for (const port of [...this.redisPorts, PORTS.proxy]) {
      const [service, login] =
        port === PORTS.proxy ? ['proxy', proxies] : [`redis@${port}`, servers];
      if (
        !(await withProbe(toAddress(`${address}:${port}`), login, (probe) => probe.isReachable()))
      )
        return describeUnresponsive(service, address);
    }
    return null;
  }

  /**
   * Creates a check that returns which Redis server has no AOF yet, or `null`. A server that has started from a snapshot
   * persists nothing until its first rewrite has ended. Later rewrites are harmless, so each server has to pass only once.
   */
  createAofCheck(): () => Promise<string | null> {
    const { system } = this.host;
    const ports = new Set(this.redisPorts);
    let offSince: number | undefined;
    const isPending = (info: string): boolean => {
      if (/^(?:loading|aof_rewrite_(?:in_progress|scheduled)):1/m.test(info)) return true;
      if (!/^aof_enabled:0/m.test(info)) return false;
      offSince ??= system.monotonicMs();
      return system.monotonicMs() - offSince < AOF_ENABLE_MS;
    };
    return async () => {
      const credentials = this.admin.credentials?.servers;
      for (const port of ports) {
        const address = `${this.state.address}:${port}`;
        const target = { address, socketPath: getRedisSocketPath(port), credentials };
        if (isPending((await system.sendCommand(target, ['INFO', 'persistence'])) ?? ''))
          return `${address} has not written its AOF yet. If this lasts, check the disk space`;
        ports.delete(port);
        offSince = undefined;
      }
      return null;
    };
  }

  /** Runs `systemctl` on a service of the control plane, and waits until it works. */
  async startService(service: ControlService, ...verb: readonly string[]): Promise<void> {
    await this.host.systemctl(...verb, `undermoon-${service}`);
    await this.host.retry(`wait for undermoon-${service}`, () => this.checkService(service));
  }

  async #renew(
    path: string,
    authority: Certificate,
    chain: string,
    names: readonly string[] = [],
  ): Promise<string> {
    const current = (await this.host.read(path)) ?? '';
    const hosts = [this.state.address, ...names];
    const isValid = !needsRenewal(current, authority, this.host.system.now());
    if (isValid && hasHosts(new X509Certificate(current).subjectAltName, hosts)) return current;
    const request = { commonName: this.state.address, hosts, days: CERTIFICATE_DAYS };
    const { cert, key } = await issueCertificate(authority, request);
    // One file, so that the certificate and its key change together.
    return cert + chain + key;
  }
}

export function adviseOnLostMachine(address: string): string {
  return `Start it. If it is gone for good, run "undermoon machine remove ${address}" on a machine of the cluster, and follow its advice`;
}

function describeUnresponsive(service: string, address: string): string {
  return `undermoon-${service} on ${address} does not respond. See "journalctl -u undermoon-${service}" there`;
}

/** Checks whether a certificate's subject alternative names are exactly these hosts, in this order. */
export function hasHosts(altNames: string | undefined, hosts: readonly string[]): boolean {
  return altNames?.replaceAll(/DNS:|IP Address:/g, '') === hosts.join(', ');
}

export function needsRenewal(pem: string, authority: Certificate, now: number): boolean {
  try {
    const certificate = new X509Certificate(pem);
    if (!certificate.verify(new X509Certificate(authority.cert).publicKey)) return true;
    return (
      now < Date.parse(certificate.validFrom) || now > Date.parse(certificate.validTo) - RENEWAL_MS
    );
  } catch {
    return true;
  }
}
