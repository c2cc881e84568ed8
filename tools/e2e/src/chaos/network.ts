import { execFileSync, spawn, spawnSync } from 'node:child_process';
import path from 'node:path';
import { logEvent } from './enter-lab.ts';

const SWITCH = 'umc-switch';
export const SUBNET = '10.66.0';
const CLIENT_NUMBER = 200;

// Each set holds pairs of "client . server" addresses. Ports from 32768 are ephemeral, so the port tells which end
// opened a connection. The switch sees all traffic between hosts, but none within a host.
const RULES = `
table netdev umc {
  set drop-requests { type ipv4_addr . ipv4_addr; }
  set drop-replies { type ipv4_addr . ipv4_addr; }
  set reset-both { type ipv4_addr . ipv4_addr; }
  chain losses {}
  chain faults {
    jump losses
    tcp dport < 32768 ip saddr . ip daddr @drop-requests drop
    tcp sport < 32768 ip daddr . ip saddr @drop-replies drop
    tcp dport < 32768 ip saddr . ip daddr @reset-both tcp flags & rst == 0 reject with tcp reset
    tcp sport < 32768 ip daddr . ip saddr @reset-both tcp flags & rst == 0 reject with tcp reset
  }
}`;

const SETS = {
  drop: ['drop-requests', 'drop-replies'],
  'drop-replies': ['drop-replies'],
  reject: ['reset-both'],
} as const;

/** The cost that the traffic shaper adds to each packet, so that its real size hardly matters. */
const PACKET_OVERHEAD_BYTES = 60_000;

/** How a blocked connection fails: all packets are lost, only the server's are lost, or a firewall resets it. */
export type BlockMode = keyof typeof SETS;

/** A simulated machine in the lab network. */
export interface Host {
  readonly name: string;
  readonly ip: string;
}

/** Ends one fault. Whatever an overlapping fault also affects stays broken. Idempotent. */
export type Heal = () => void;

/** The connections that one host opens to another. Those in the other direction are a separate link. */
export type Link = readonly [from: Host, to: Host];

export interface NetworkOptions {
  /** Added to every round trip between two hosts other than `client`. See `findDistanceBlocker`. Default: 0. */
  readonly roundTripMs?: number;
}

/** A typical round trip between two zones of a region. */
export const ZONE_ROUND_TRIP_MS = 2;

/** Checks whether this machine supports `roundTripMs`. Returns the reason it does not, or `null`. */
export function findDistanceBlocker(): string | null {
  const { error, status } = spawnSync('python3', ['-c', 'open("/dev/net/tun", "r+b", 0)']);
  if (error) return '`python3` not found';
  return status === 0 ? null : 'cannot open /dev/net/tun';
}

/**
 * A network of hosts, each a network namespace, connected by a bridge in its own namespace. This process is the
 * host `client`.
 */
export class Network {
  readonly client: Host = { name: 'client', ip: `${SUBNET}.${CLIENT_NUMBER}` };
  readonly #hosts: Host[] = [this.client];
  /** The set elements of each active partition. */
  readonly #partitions = new Map<Heal, readonly string[]>();
  /** The rules of each active packet loss. */
  readonly #losses = new Map<Heal, readonly string[]>();
  readonly #delays = new Map<Host, Heal>();

  constructor({ roundTripMs = 0 }: NetworkOptions = {}) {
    ip('netns', 'add', SWITCH);
    inside(SWITCH, 'ip', ['link', 'add', 'br0', 'type', 'bridge']);
    inside(SWITCH, 'ip', ['link', 'set', 'br0', 'up']);
    inside(SWITCH, 'nft', ['-f', '-'], RULES);
    ip('link', 'set', 'lo', 'up');
    ip('link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', 'client', 'netns', SWITCH);
    ip('address', 'add', `${this.client.ip}/24`, 'dev', 'eth0');
    ip('link', 'set', 'eth0', 'up');
    connectPort('client');
    if (roundTripMs > 0) addDelayLine(roundTripMs / 2, this.client);
  }

  /** Returns the host with this name, creating it on first use. */
  host(name: string): Host {
    const existing = this.#hosts.find((host) => host.name === name);
    if (existing !== undefined) return existing;
    const host = { name, ip: `${SUBNET}.${this.#hosts.length}` };
    const namespace = getNamespace(host);
    const port = `port${this.#hosts.length}`;
    const link = ['link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace];
    ip('netns', 'add', namespace);
    inside(SWITCH, 'ip', link);
    connectPort(port);
    inside(namespace, 'ip', ['link', 'set', 'lo', 'up']);
    inside(namespace, 'ip', ['address', 'add', `${host.ip}/24`, 'dev', 'eth0']);
    inside(namespace, 'ip', ['link', 'set', 'eth0', 'up']);
    this.#hosts.push(host);
    logEvent(`${name} is ${host.ip}`);
    return host;
  }

  /** Returns the command prefix that runs a program on a host. */
  on(host: Host): readonly string[] {
    return host === this.client ? [] : ['nsenter', `--net=/run/netns/${getNamespace(host)}`, '--'];
  }

  /** Blocks new and established connections on the given links. */
  block(links: readonly Link[], mode: BlockMode = 'drop'): Heal {
    const description = `${mode} ${links.map(([from, to]) => `${from.name}>${to.name}`).join(' ')}`;
    const heal = (): void => {
      if (!this.#partitions.delete(heal)) return;
      this.#applyPartitions();
      logEvent(`heal ${description}`);
    };
    const elements = SETS[mode].flatMap((set) =>
      links.map(([from, to]) => `${set} { ${from.ip} . ${to.ip} }`),
    );
    this.#partitions.set(heal, elements);
    this.#applyPartitions();
    logEvent(description);
    return heal;
  }

  /** Blocks all connections between two groups of hosts. */
  split(group: readonly Host[], others: readonly Host[], mode: BlockMode = 'drop'): Heal {
    const links = group.flatMap((host) =>
      others.flatMap((other): Link[] => [
        [host, other],
        [other, host],
      ]),
    );
    return this.block(links, mode);
  }

  /** Disconnects `hosts` from all other hosts, including the client, unless it is in `except`. */
  isolate(hosts: readonly Host[], except: readonly Host[] = []): Heal {
    return this.split(
      hosts,
      this.#hosts.filter((other) => !hosts.includes(other) && !except.includes(other)),
    );
  }

  /** Takes a host off the network, so that not even ARP requests are answered. `healAll` does not end this. */
  unplug(host: Host): Heal {
    const setLink = (state: string): void => {
      inside(getNamespace(host), 'ip', ['link', 'set', 'eth0', state]);
      logEvent(`link of ${host.name} is ${state}`);
    };
    setLink('down');
    return () => setLink('up');
  }

  /** Drops a percentage of the packets between a host and other servers, in each direction. Clients lose none. */
  losePackets(host: Host, percent: number): Heal {
    const heal = (): void => {
      if (!this.#losses.delete(heal)) return;
      this.#applyLosses();
      logEvent(`heal packet loss of ${host.name}`);
    };
    const drop = `numgen random mod 100 < ${percent} drop`;
    this.#losses.set(heal, [
      `ip saddr ${host.ip} ip daddr != ${this.client.ip} ${drop}`,
      `ip daddr ${host.ip} ip saddr != ${this.client.ip} ${drop}`,
    ]);
    this.#applyLosses();
    logEvent(`${host.name} loses ${percent}% of its packets`);
    return heal;
  }

  /**
   * Delays what a host sends to other servers, from `ports` or else from any port, replacing any earlier delay. It lets one packet through
   * every `intervalMs`, so a busy connection lags by a small multiple of that. Many kernels lack netem, which would
   * add a constant delay.
   */
  delay(host: Host, intervalMs: number, ports?: readonly number[]): Heal {
    this.#delays.get(host)?.();
    const rate = Math.round((PACKET_OVERHEAD_BYTES * 8000) / intervalMs);
    const filter = 'filter add dev eth0 parent 1: protocol ip';
    const matches = ports?.map((port) => `sport ${port} 0xffff`) ?? ['dst 0.0.0.0/0'];
    const commands = [
      'qdisc add dev eth0 root handle 1: htb',
      `class add dev eth0 parent 1: classid 1:1 htb rate ${rate}bit burst 1 cburst 1 quantum 1500 overhead ${PACKET_OVERHEAD_BYTES}`,
      `${filter} prio 1 u32 match ip dst ${this.client.ip} flowid 1:0`,
      ...matches.map((match) => `${filter} prio 2 u32 match ip ${match} flowid 1:1`),
    ];
    inside(getNamespace(host), 'tc', ['-batch', '-'], `${commands.join('\n')}\n`);
    logEvent(`delay ${host.name} by ${intervalMs} ms per packet`);
    const heal = (): void => {
      if (this.#delays.get(host) !== heal) return;
      this.#delays.delete(host);
      inside(getNamespace(host), 'tc', ['qdisc', 'delete', 'dev', 'eth0', 'root']);
      logEvent(`heal delay ${host.name}`);
    };
    this.#delays.set(host, heal);
    return heal;
  }

  /** Ends all partitions, packet loss and delays. */
  healAll(): void {
    const heals = [...this.#partitions.keys(), ...this.#losses.keys(), ...this.#delays.values()];
    for (const heal of heals) heal();
  }

  #applyLosses(): void {
    const rules = [...this.#losses.values()]
      .flat()
      .map((rule) => `add rule netdev umc losses ${rule}`);
    inside(SWITCH, 'nft', ['-f', '-'], `flush chain netdev umc losses\n${rules.join('\n')}\n`);
  }

  /** Replaces the contents of all sets in one transaction. */
  #applyPartitions(): void {
    const commands = [
      ...new Set(
        Object.values(SETS).flatMap((sets) => sets.map((set) => `flush set netdev umc ${set}`)),
      ),
      ...new Set(
        [...this.#partitions.values()].flat().map((element) => `add element netdev umc ${element}`),
      ),
    ];
    inside(SWITCH, 'nft', ['-f', '-'], `${commands.join('\n')}\n`);
  }
}

/** Adds a port to the switch and filters the packets that arrive on it. */
function connectPort(port: string): void {
  inside(SWITCH, 'ip', ['link', 'set', port, 'master', 'br0', 'up']);
  const chain = `chain ${port} { type filter hook ingress device ${port} priority 0; jump faults; }`;
  inside(SWITCH, 'nft', ['-f', '-'], `table netdev umc {\n${chain}\n}\n`);
}

/**
 * Diverts the packets between servers through a process that returns them to the switch later, because many kernels lack
 * netem. The process ends with the lab.
 */
function addDelayLine(delayMs: number, client: Host): void {
  const commands = [
    'tuntap add delay mode tap',
    'link set delay master br0 txqueuelen 10000 up',
    // Otherwise the switch would conclude that all hosts are behind this port.
    'link set delay type bridge_slave learning off flood off mcast_flood off',
  ];
  inside(SWITCH, 'ip', ['-batch', '-'], `${commands.join('\n')}\n`);
  const program = [
    'python3',
    path.join(import.meta.dirname, 'delay-line.py'),
    'delay',
    `${delayMs}`,
  ];
  spawn('nsenter', [`--net=/run/netns/${SWITCH}`, '--', ...program], {
    // In its own session, it gets its own share of the CPUs, like the hosts' processes.
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit'],
  }).unref();
  const rule = `ip saddr != ${client.ip} ip daddr != ${client.ip} fwd to delay`;
  inside(SWITCH, 'nft', ['-f', '-'], `add rule netdev umc faults ${rule}\n`);
}

function getNamespace({ name }: Host): string {
  return `umc-${name}`;
}

function ip(...args: readonly string[]): void {
  execFileSync('ip', args);
}

function inside(namespace: string, command: string, args: readonly string[], input = ''): void {
  execFileSync('nsenter', [`--net=/run/netns/${namespace}`, '--', command, ...args], { input });
}
