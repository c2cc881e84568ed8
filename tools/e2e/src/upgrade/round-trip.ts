import assert from 'node:assert/strict';
import { requireDefined } from '@undermoon/runtime';
import { assertNoWarnings, CheckedWriter, listWarnings, until } from '@undermoon/testkit';
import { proxyEpoch, queryText } from '../query-node.ts';
import { type Deployment, WAIT } from './deployment.ts';
import {
  emptySpare,
  fetchConfig,
  prepareRollback,
  rollBack,
  type Stage,
  upgrade,
  waitForCluster,
  waitForStatus,
} from './guide.ts';

/** A server's role, and the settings that the guide lists as remaining after a rollback, with their aliases. */
const CHANGED_SETTINGS =
  /^(?:(?:replica|slave)(?:of|-announce-ip|-announce-port)|repl-diskless-sync-delay|client-output-buffer-limit|maxclients)$/;

/** Warnings about the settings that are taken over from 0.6.2, or that its programs need. */
const OLD_SETTING = /allow_unauthenticated_control is set|address opens no port/;

/** Upgrades up to a stage and rolls back, with faults after each direction. Throws if any acknowledged write is lost. */
export async function runRoundTrip(system: Deployment, stage: Stage): Promise<void> {
  await waitForCluster(system);
  const settings = await listSettings(system);
  const seeds = system.hosts.map(({ address }) => address);
  await using writer = new CheckedWriter({
    clients: { seeds, timeoutMs: WAIT.timeoutMs },
    prefix: stage,
    workers: 8,
    paceMs: 20,
  });
  const runStep = async (title: string, step: () => Promise<unknown>): Promise<void> => {
    const startedAt = performance.now();
    await step();
    await waitForCluster(system);
    await writer.waitForWrites(performance.now(), WAIT.timeoutMs, 20);
    const [tookMs, pauseMs] = [
      performance.now() - startedAt,
      writer.getLongestPauseMs(startedAt),
    ].map(Math.round);
    console.info(`${stage}: ${title}: ${tookMs} ms, longest write pause ${pauseMs} ms`);
  };
  const runDirection = async (title: string, step: () => Promise<void>): Promise<void> => {
    const roles = await listRoles(system);
    await runStep(title, step);
    await runStep('reset the replication links', () => resetLinks(system));
    assert.deepEqual(await listRoles(system), roles, 'a planned step caused a failover');
    if (system.hosts.every(({ version }) => version === 'old'))
      assert.deepEqual(await listSettings(system), settings);
    await runStep('kill a host', () => killHost(system));
  };

  // Any server that has taken part in a full sync may have a snapshot from 0.6.
  await writer.waitForWrites(0, WAIT.timeoutMs, 5);
  for (const { address } of system.servers) await queryText(address, 'SAVE');
  await runDirection('upgrade', async () => {
    await upgrade(system, stage);
    await waitForCluster(system);
    const expected = listWarnings(system.processes).filter((line) => OLD_SETTING.test(line));
    assertNoWarnings(system.processes, expected);
  });
  await prepareRollback(system);
  await runDirection('roll back', () => rollBack(system));
  await writer.verify();
  console.info(`ok: ${stage}: none of ${writer.acknowledged} acknowledged writes was lost`);
}

async function resetLinks(system: Deployment): Promise<void> {
  for (const { address, repl } of (await system.fetchCluster()).nodes)
    if (repl.role === 'replica')
      assert.equal(await queryText(address, 'CLIENT', 'KILL', 'TYPE', 'master'), '1');
}

/** Kills a host that has a master, waits until a spare has replaced it, and then restarts it from its snapshots. */
async function killHost(system: Deployment): Promise<void> {
  if (system.broker.version === 'new') await waitForStatus(system);
  const { nodes } = await system.fetchCluster();
  const masters = system.hosts.filter(({ address }) =>
    nodes.some((node) => node.proxy_address === address && node.repl.role === 'master'),
  );
  // Among mixed proxies, the new one stays in the cluster, so that a member has to be rolled back.
  const host = requireDefined(masters.find(({ version }) => version === 'old') ?? masters[0]);
  await system.stop(host, 'SIGKILL');
  // After one more reply, a server has sent every acknowledged write to its replica. So even `async` must lose none.
  for (const { address } of host.servers) await queryText(address, 'PING');
  await Promise.all(host.servers.map((server) => server.kill()));
  await until(
    'a spare replaces the host',
    async () => (await system.listHosts()).spares.includes(host),
    WAIT,
  );
  await waitForCluster(system);

  await Promise.all(host.servers.map((server) => server.restart()));
  if (system.broker.version === 'old') await emptySpare(host);
  await system.restartProxy(host, host.version);
  await system.register(host);
  await until('the host is a spare', async () => (await proxyEpoch(host.address)) > 0, WAIT);
  if (system.broker.version === 'new') await waitForStatus(system);
}

async function listRoles(system: Deployment): Promise<string[]> {
  const { nodes } = await system.fetchCluster();
  return nodes.map(({ address, repl }) => `${address} ${repl.role}`).toSorted();
}

function listSettings(system: Deployment): Promise<Map<string, string>[]> {
  return Promise.all(
    system.servers.map(async ({ address }) => {
      const config = await fetchConfig(address, '*');
      return new Map([...config].filter(([name]) => !CHANGED_SETTINGS.test(name)));
    }),
  );
}
