import assert from 'node:assert/strict';
import { saveLogs } from '../chaos/enter-lab.ts';
import { checkHistory } from '../chaos/history.ts';
import { Network } from '../chaos/network.ts';
import { fetchStatus, startClients, untilHealthy, WAIT } from './host-loss.ts';
import { LabProject } from './lab-project.ts';
import { startNameServer } from './name-server.ts';

/** Stops all services of compose.yaml under writes. Only killing them may raise an alarm. Must be called inside the lab. */
export async function checkRestarts(): Promise<boolean> {
  const network = new Network();
  const project = new LabProject(network);
  await startNameServer(network.client.ip, project.addresses, false);
  const names = ['proxy', 'redis', 'control', 'etcd'].flatMap((kind) =>
    ['a', 'b', 'c'].map((host) => `${kind}-${host}`),
  );
  const ways = {
    stop: () => Promise.all(names.map((name) => project.stop(name))),
    restart: () => Promise.all(names.map((name) => project.restart(name))),
    kill: () => project.kill(names),
  };
  try {
    await project.up();
    await untilHealthy(project);
    const clients = await startClients(project);
    for (const [way, stop] of Object.entries(ways)) {
      const startedAt = performance.now();
      await stop();
      console.info(`${way}: ${Math.round(performance.now() - startedAt)} ms`);
      project.start(names);
      await clients.untilWritable(WAIT.timeoutMs);
      await untilHealthy(project);
      const { problems } = await fetchStatus(project);
      const hasAlarm = problems.some(({ code }) => code === 'RECENT_DATA_LOSS');
      assert.equal(hasAlarm, way === 'kill', `wrong alarm after ${way}`);
    }
    await clients.stop();
    for (const [key, history] of clients.histories) {
      const list = await clients.readList(key, WAIT.timeoutMs);
      assert.deepEqual(checkHistory(history, list, null).violations, []);
    }
    return true;
  } catch (error) {
    console.error(error, `\nlogs: ${saveLogs('compose')}`);
    return false;
  }
}
