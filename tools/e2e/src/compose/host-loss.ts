import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:https';
import type { Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { getStatus } from '@undermoon/admin';
import { until } from '@undermoon/testkit';
import { Clients } from '../chaos/clients.ts';
import { logEvent, saveLogs } from '../chaos/enter-lab.ts';
import { checkHistory, findLongestPauseMs } from '../chaos/history.ts';
import { Network } from '../chaos/network.ts';
import { LabProject } from './lab-project.ts';
import { startNameServer } from './name-server.ts';

export const WAIT = { timeoutMs: 120_000, intervalMs: 500 };
/** The address of a killed container refuses no connections, so it counts as a silent host. */
const OUTAGE_MS_GOAL = 10_000;
const OBSERVE_MS = 2000;
const HOSTS = ['a', 'b', 'c'];
const HOST_A = ['proxy-a', 'redis-a', 'control-a', 'etcd-a'];
/** The leaders that the lost host runs. Rounds take turns. */
const CASES = [['broker', 'etcd'], ['broker'], ['etcd'], []] as const;

/**
 * Measures the write outage after host a of compose.yaml is killed. It has a master, and its broker and etcd member
 * come first in every list. Must be called inside the lab. Returns whether every round met the goal.
 */
export async function measureHostLoss(rounds: number, isOffline: boolean): Promise<boolean> {
  const network = new Network();
  const project = new LabProject(network);
  await startNameServer(network.client.ip, project.addresses, isOffline);
  const outages: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const leaders: readonly string[] = CASES[round % CASES.length] ?? [];
    await project.up();
    await moveEtcdLeader(project, leaders.includes('etcd') ? 'a' : 'b');
    await moveBrokerLeader(project, leaders.includes('broker'));
    const outageMs = await loseHost(project);
    outages.push(outageMs);
    console.info(
      `leaders on the lost host: ${leaders.join(' and ') || 'none'}; writes paused for ${outageMs} ms`,
    );
  }
  outages.sort((a, b) => a - b);
  const longestMs = outages.at(-1) ?? 0;
  console.info(
    `median ${outages[Math.floor(rounds / 2)]} ms, maximum ${longestMs} ms, goal ${OUTAGE_MS_GOAL} ms`,
  );
  if (longestMs <= OUTAGE_MS_GOAL) return true;
  console.info(`logs: ${saveLogs('compose')}`);
  return false;
}

/** Resolves once they have written to every shard. */
export async function startClients(project: LabProject): Promise<Clients> {
  const clients = new Clients({
    nodes: HOSTS.map((host, index) => `${project.addresses.get(`proxy-${host}`)}:${7001 + index}`),
    password: project.readCredential('password'),
    slots: [2000, 8000, 14_000],
    writePauseMs: 50,
    retryPauseMs: 0,
    readPauseMs: null,
  });
  await clients.untilWritable(WAIT.timeoutMs);
  return clients;
}

async function loseHost(project: LabProject): Promise<number> {
  await untilHealthy(project);
  const clients = await startClients(project);
  // Rounds must not run in phase with any timer.
  await wait(Math.random() * 1000);
  logEvent('FAULT host a is lost');
  const lostAt = performance.now();
  await project.kill(HOST_A);
  await clients.untilWritable(WAIT.timeoutMs);
  logEvent('writes succeed again');
  // The surviving master may stop only when its lease expires.
  await wait(OBSERVE_MS);
  await clients.untilWritable(WAIT.timeoutMs);
  await clients.stop();
  project.start(HOST_A);
  await untilHealthy(project);
  let outageMs = 0;
  for (const [key, history] of clients.histories) {
    const { violations } = checkHistory(history, await clients.readList(key, WAIT.timeoutMs), null);
    assert.deepEqual(violations, []);
    outageMs = Math.max(outageMs, Math.round(findLongestPauseMs(history, lostAt)));
  }
  return outageMs;
}

export async function untilHealthy(project: LabProject): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const [cluster] = (await fetchStatus(project)).clusters;
    assert.deepEqual(cluster?.problems, []);
    return cluster.isHealthy;
  };
  await until('the cluster is healthy', isHealthy, WAIT);
}

export function fetchStatus(project: LabProject): ReturnType<typeof getStatus> {
  const password = project.readCredential('control-password');
  return getStatus({
    broker: 'http://control-c:7799',
    token: project.readCredential('broker-token'),
    credentials: { proxies: { username: 'undermoon', password }, servers: null },
  });
}

/** Restarts leading brokers until that of host a leads, or until it does not. */
async function moveBrokerLeader(project: LabProject, isWanted: boolean): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const brokers = (await fetchStatus(project)).brokers ?? [];
    const name = /control-\w/.exec(brokers.find(({ isLeader }) => isLeader)?.address ?? '')?.[0];
    if (brokers.length < HOSTS.length || name === undefined) return false;
    if ((name === 'control-a') === isWanted) return true;
    await project.restart(name);
    return false;
  };
  await until('the right broker leads', isDone, WAIT);
}

async function moveEtcdLeader(project: LabProject, host: string): Promise<void> {
  const cert = project.readCredential('etcd.crt', 'etcd-credentials');
  const key = project.readCredential('etcd.key', 'etcd-credentials');
  const options = { method: 'POST', agent: false, ca: cert, cert, key };
  const post = async (to: string, route: string, body = {}): Promise<unknown> => {
    const url = `https://etcd-${to}:2379/v3/maintenance/${route}`;
    const sent = request(url, options).end(JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [Readable];
    return json(response);
  };
  const isDone = async (): Promise<boolean> => {
    const { header, leader } = (await post(host, 'status')) as {
      header: { member_id: string };
      leader: string;
    };
    if (leader === header.member_id) return true;
    // Only the leader accepts this.
    for (const other of HOSTS)
      await post(other, 'transfer-leadership', { targetID: header.member_id });
    return false;
  };
  await until(`etcd-${host} leads`, isDone, WAIT);
}
