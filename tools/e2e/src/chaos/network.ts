import { execFileSync } from 'node:child_process';

const SWITCH = 'umc-switch';
const SUBNET = '10.66.0';
const CLIENT_NUMBER = 200;

// A single rule drops the address pairs in the set `cut`. The bridge sees all traffic between hosts, but none
// within a host.
const RULES = `
table bridge umc {
  set cut { type ipv4_addr . ipv4_addr; }
  chain forward {
    type filter hook forward priority 0;
    ip saddr . ip daddr @cut drop
  }
}`;

/** A simulated machine in the lab network. */
export interface Host {
  readonly name: string;
  readonly ip: string;
}

/** Heals one partition. Links that another partition also cuts stay down. */
export type Heal = () => void;

type DirectedLink = readonly [from: Host, to: Host];

/**
 * A network of hosts, each a network namespace, connected by a bridge in its own namespace. This process is the
 * host `client`.
 */
export class Network {
  readonly client: Host = { name: 'client', ip: `${SUBNET}.${CLIENT_NUMBER}` };
  readonly #hosts: Host[] = [this.client];
  /** Number of active partitions per directed link. */
  readonly #cuts = new Map<string, number>();

  constructor() {
    ip('netns', 'add', SWITCH);
    inside(SWITCH, 'ip', ['link', 'add', 'br0', 'type', 'bridge']);
    inside(SWITCH, 'ip', ['link', 'set', 'br0', 'up']);
    inside(SWITCH, 'nft', ['-f', '-'], RULES);
    ip('link', 'set', 'lo', 'up');
    ip('link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', 'client', 'netns', SWITCH);
    ip('address', 'add', `${this.client.ip}/24`, 'dev', 'eth0');
    ip('link', 'set', 'eth0', 'up');
    inside(SWITCH, 'ip', ['link', 'set', 'client', 'master', 'br0', 'up']);
  }

  /** Returns the host with this name, creating it on first use. */
  host(name: string): Host {
    const existing = this.#hosts.find((host) => host.name === name);
    if (existing !== undefined) return existing;
    const host = { name, ip: `${SUBNET}.${this.#hosts.length}` };
    const namespace = getNamespace(host);
    const link = ['link', 'add', name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace];
    ip('netns', 'add', namespace);
    inside(SWITCH, 'ip', link);
    inside(SWITCH, 'ip', ['link', 'set', name, 'master', 'br0', 'up']);
    inside(namespace, 'ip', ['link', 'set', 'lo', 'up']);
    inside(namespace, 'ip', ['address', 'add', `${host.ip}/24`, 'dev', 'eth0']);
    inside(namespace, 'ip', ['link', 'set', 'eth0', 'up']);
    this.#hosts.push(host);
    return host;
  }

  /** Returns the command prefix that runs a program on a host. */
  on(host: Host): readonly string[] {
    return host === this.client ? [] : ['nsenter', `--net=/run/netns/${getNamespace(host)}`, '--'];
  }

  /** Drops packets from one host to another. The reverse direction stays open. */
  cutOneWay(from: Host, to: Host): Heal {
    return this.#cut([[from, to]]);
  }

  /** Drops packets between two hosts in both directions. */
  cut(one: Host, other: Host): Heal {
    return this.#cut([
      [one, other],
      [other, one],
    ]);
  }

  /** Partitions `hosts` from each other and from all other hosts, except those in `but`. */
  isolate(hosts: readonly Host[], but: readonly Host[] = []): Heal {
    const links = hosts.flatMap((host) =>
      this.#hosts
        .filter((other) => other !== host && !but.includes(other))
        .flatMap((other): DirectedLink[] => [
          [host, other],
          [other, host],
        ]),
    );
    return this.#cut(links);
  }

  /** Heals all partitions. */
  healAll(): void {
    this.#cuts.clear();
    inside(SWITCH, 'nft', ['flush', 'set', 'bridge', 'umc', 'cut']);
  }

  #cut(links: readonly DirectedLink[]): Heal {
    const elements = [...new Set(links.map(([from, to]) => `${from.ip} . ${to.ip}`))];
    this.#change('add', elements, 1);
    let isCut = true;
    return () => {
      if (isCut) this.#change('delete', elements, -1);
      isCut = false;
    };
  }

  #change(what: 'add' | 'delete', elements: readonly string[], by: 1 | -1): void {
    const changed = elements.filter((element) => {
      const before = this.#cuts.get(element) ?? 0;
      const after = Math.max(0, before + by);
      this.#cuts.set(element, after);
      return (before === 0) !== (after === 0);
    });
    if (changed.length === 0) return;
    const list = `{ ${changed.join(', ')} }`;
    inside(SWITCH, 'nft', [what, 'element', 'bridge', 'umc', 'cut', list]);
  }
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
