import path from 'node:path';
import { findEtcd, until } from '@undermoon/testkit';
import { LAB_DIR } from './enter-lab.ts';
import { HostProcess } from './host-process.ts';
import type { Host, Network } from './network.ts';

const WAIT = { timeoutMs: 60_000, intervalMs: 250 };

/** Returns the client address of a host's etcd member. */
export const getEtcdAddress = ({ ip }: Host): string => `${ip}:2379`;

/** Creates one etcd member on each host, with the timing of `undermoon init` and compose.yaml. */
export function createEtcd(network: Network, hosts: readonly Host[]): HostProcess[] {
  return hosts.map((host) => {
    const name = `${host.name}-etcd`;
    const flags = Object.entries({
      name: host.name,
      'data-dir': path.join(LAB_DIR, name),
      'listen-client-urls': `http://${getEtcdAddress(host)}`,
      'advertise-client-urls': `http://${getEtcdAddress(host)}`,
      'listen-peer-urls': `http://${host.ip}:2380`,
      'initial-advertise-peer-urls': `http://${host.ip}:2380`,
      'initial-cluster': hosts.map((each) => `${each.name}=http://${each.ip}:2380`).join(),
      'heartbeat-interval': 50,
      'election-timeout': 400,
      'pre-vote': true,
    }).map(([flag, value]) => `--${flag}=${value}`);
    return new HostProcess({ name, args: [...network.on(host), findEtcd() ?? 'etcd', ...flags] });
  });
}

/** Makes the member on `target` the leader of etcd. */
export async function moveEtcdLeader(hosts: readonly Host[], target: Host): Promise<void> {
  const post = async (host: Host, route: string, body = {}): Promise<unknown> => {
    const url = `http://${getEtcdAddress(host)}/v3/maintenance/${route}`;
    return (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).json();
  };
  const isDone = async (): Promise<boolean> => {
    const { header, leader } = (await post(target, 'status')) as {
      header: { member_id: string };
      leader: string;
    };
    if (leader === header.member_id) return true;
    // Only the leader accepts this.
    for (const host of hosts)
      await post(host, 'transfer-leadership', { targetID: header.member_id });
    return false;
  };
  await until(`etcd on ${target.name} leads`, isDone, WAIT);
}
