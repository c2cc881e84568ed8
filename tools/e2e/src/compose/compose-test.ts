import assert from 'node:assert/strict';
import type { Status } from '@undermoon/admin';
import { getReplyText } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { PreloadedKeys } from '../chaos/preloaded-keys.ts';
import { openIoredis } from '../ioredis-client.ts';
import { ComposeProject } from './compose-project.ts';
import { Load } from './load.ts';

const WAIT = { timeoutMs: 60_000, intervalMs: 1000 };
/** The address of a killed container refuses no connections, so the failure timeout applies. */
const OUTAGE_MS_MAX = 10_000;
const PROXIES = [7001, 7002, 7003].map((port) => `127.0.0.1:${port}`);
const UP = 'docker compose up --wait';

/** Runs the commands of docs/guides/docker.md while clients write. Rejects on the first failed check. */
export async function testCompose(image: string): Promise<void> {
  await using project = new ComposeProject(image);
  await project.remove();
  try {
    await followGuide(project);
  } catch (error) {
    console.error(await project.readLogs());
    throw error;
  }
}

async function followGuide(project: ComposeProject): Promise<void> {
  await runStep('the first start ends with a healthy cluster', async () => {
    const output = await project.run(...project.readGuide('Run a cluster with Docker Compose'));
    assert.match(output, /demo: healthy\n[^]*\nOK$/);
  });
  await runAccessSteps(project);
  const password = await readPassword(project);
  await using keys = new PreloadedKeys(PROXIES, 0, { password });
  await keys.fill(WAIT.timeoutMs);
  {
    await using load = new Load(
      await openIoredis({ nodes: PROXIES, protocol: 2, password }),
      password,
    );
    await load.waitForWrites();
    await runStep('a lost host fails over, and is one host in status and incidents', () =>
      loseHost(project, load, password),
    );
    await runStep('processes that hang are restarted', () => freezeHost(project, load));
    await runRestartSteps(project, load, password);
    await runStep('a scale-out causes no client error', async () => {
      await load.runWithoutErrors(() => project.run(...project.readGuide('Scale out')));
      assert.equal((await fetchStatus(project)).clusters[0]?.shards.length, 4);
    });
    await runStep('the backup starts without a client error or an admin token', async () => {
      await load.runWithoutErrors(async () => {
        assert.doesNotMatch(
          await project.run(...project.readGuide('Backup')),
          /nothing to restore/,
        );
      });
      await assert.rejects(project.exec('backup', 'undermoon token list'), /admin/);
    });
    await runStep('no write is lost', async () => {
      console.info(`        ${await load.verify()} writes acknowledged`);
      await keys.verify(WAIT.timeoutMs);
    });
  }
  await runStep(
    'the backup has new writes, survives "down --volumes" and fills a new cluster',
    async () => {
      await keys.fill(WAIT.timeoutMs);
      await untilArchived(project);
      await project.run(
        ...project.readGuide('Backup', 1),
        ...project.readGuide('Restore', 1),
        ...project.readGuide('Restore'),
      );
      await keys.verifyCopy(PROXIES, await readPassword(project), WAIT.timeoutMs);
    },
  );
  await runStep('a restore refuses a cluster that has data', () =>
    assert.rejects(project.run('docker compose run --rm restore --yes'), /on-conflict/),
  );
}

async function runAccessSteps(project: ComposeProject): Promise<void> {
  await runStep('the image runs as non-root and has the 0.6.2 command names', async () => {
    assert.notEqual(await project.exec('control-c', 'id -u'), '0');
    for (const name of ['server_proxy', 'mem_broker', 'coordinator'])
      await project.exec('control-c', `${name} --version`);
  });
  await runStep(
    "proxies and Redis servers have neither the admin token nor etcd's key",
    async () => {
      for (const file of ['/credentials/broker-token', '/etcd-credentials/etcd.key']) {
        await project.exec('control-a', `cat ${file}`);
        for (const service of ['proxy-a', 'redis-a'])
          await assert.rejects(project.exec(service, `cat ${file}`), /No such file/);
      }
    },
  );
  // A broker shares etcd's network, so the refusals do not depend on how the engine isolates networks.
  await runStep('both ports of etcd refuse a client without the certificate', async () => {
    const node = 'env NODE_EXTRA_CA_CERTS=/etcd-credentials/etcd.crt node';
    for (const port of [2379, 2380]) {
      const script = `https.get('https://etcd-a:${port}/version', () => process.exit())`;
      await assert.rejects(
        project.exec('control-a', `${node} -e "${script}"`),
        /alert (bad certificate|certificate required)/,
      );
    }
  });
}

async function loseHost(project: ComposeProject, load: Load, password: string): Promise<void> {
  const [kill = '', ...recover] = project.readGuide('Lose a host');
  const pauseMs = await load.runWithOutage(() => project.run(kill));
  console.info(`        writes paused for ${pauseMs} ms`);
  assert.ok(pauseMs <= OUTAGE_MS_MAX, `writes paused for more than ${OUTAGE_MS_MAX} ms`);
  const isReported = async (): Promise<boolean> => {
    const { problems, margin } = await fetchStatus(project);
    for (const code of ['ETCD_MEMBER_DOWN', 'BROKER_DOWN', 'COORDINATOR_DOWN'])
      assert.match(problems.find((each) => each.code === code)?.message ?? code, / on host-a /);
    const critical = new Set(
      margin?.components.flatMap(({ kind, criticalHosts }) =>
        kind === 'spare' ? [] : criticalHosts,
      ),
    );
    assert.deepEqual(critical, new Set(['host-b', 'host-c']));
    return true;
  };
  await until('status reports the host', isReported, WAIT);
  await load.runWithoutErrors(async () => {
    const events = await project.run(...recover);
    await checkWritable(password);
    assert.deepEqual(
      events.match(/(?<=\bHost |on host )[\w.-]+( and [\w.-]+)*/g),
      ['host-a'],
      events,
    );
  });
}

/** Docker restarts only containers that exit, so this depends on the watchdogs. */
async function freezeHost(project: ComposeProject, load: Load): Promise<void> {
  const programs = { proxy: 'undermoon-proxy', control: 'undermoon-coordinator', redis: '6379' };
  const countRestarts = (): Promise<string> =>
    project.run(
      'docker inspect -f {{.RestartCount}} $(docker compose ps -aq {proxy,control,redis}-b)',
    );
  await load.runWithOutage(async () => {
    for (const [service, text] of Object.entries(programs)) {
      // The images have no pkill.
      const script = `for p in /proc/[0-9]*; do
        if [[ $(readlink $p/exe) =~ (node|-server)$ ]] && grep -qa ${text} $p/cmdline; then kill -STOP \${p#/proc/}; fi
      done`;
      await project.exec(`${service}-b`, `bash -c '${script}'`);
    }
    const isRestarted = async (): Promise<boolean> => (await countRestarts()) === '1\n1\n1';
    await until('all three have been restarted', isRestarted, {
      timeoutMs: 150_000,
      intervalMs: 2000,
    });
    await project.run(UP);
  });
}

async function runRestartSteps(
  project: ComposeProject,
  load: Load,
  password: string,
): Promise<void> {
  await runStep('restarting a drained host causes no client error and no full sync', async () => {
    const before = await countFullSyncs(project);
    await load.runWithoutErrors(() => project.run(...project.readGuide('Restart a host')));
    const isHealthy = async (): Promise<boolean> =>
      (await fetchStatus(project)).clusters[0]?.isHealthy === true;
    await until('the cluster is healthy', isHealthy, WAIT);
    const after = [...(await countFullSyncs(project))];
    assert.equal(after.filter(([runId]) => !before.has(runId)).length, 2);
    assert.deepEqual(
      after.filter(([runId, count]) => count > (before.get(runId) ?? 0)),
      [],
    );
  });
  await runStep('in a rolling restart, each drain waits for the previous host', async () => {
    const cli = 'docker compose exec control-c undermoon proxy';
    // Nothing but the next drain waits for a restarted host.
    const lines = ['a', 'b', 'c'].flatMap((host, index) => [
      `${cli} drain proxy-${host}:${7001 + index} --wait 60`,
      `docker compose restart {proxy,redis}-${host}`,
      `${cli} undrain proxy-${host}:${7001 + index}`,
    ]);
    await load.runWithoutErrors(() => project.run(...lines, UP));
  });
  for (const lines of [project.readGuide('Stop the cluster'), ['docker compose restart', UP]]) {
    await runStep(`"${lines[0]}" raises no alarm about lost writes`, async () => {
      await load.runWithOutage(() => project.run(...lines).then(() => checkWritable(password)));
      assert.equal(await hasDataLossAlarm(project), false);
      console.info(
        `        full syncs: ${[...(await countFullSyncs(project)).values()].join(', ')}`,
      );
    });
  }
}

/** Writes to every shard through every proxy, without a retry. */
async function checkWritable(password: string): Promise<void> {
  for (const port of [7004, 7005, 7006]) {
    await using client = await RawClient.connect(`127.0.0.1:${port}`);
    await client.command('AUTH', password);
    for (const key of ['a', 'b', 'c'])
      assert.equal(getReplyText(await client.command('SET', key, '1')), 'OK');
  }
}

/** Returns `sync_full` of the first three hosts' servers by run ID. */
async function countFullSyncs(project: ComposeProject): Promise<Map<string, number>> {
  const password = await project.exec('control-c', 'cat /credentials/redis-password');
  const script = `for h in a b c; do for p in 6379 6380; do valkey-cli -h redis-$h -p $p -a ${password} INFO; done; done`;
  const info = await project.exec('redis-a', `sh -c '${script}'`);
  const servers = [...info.matchAll(/^run_id:(\w+)[^]*?^sync_full:(\d+)/gm)];
  assert.equal(servers.length, 6);
  return new Map(servers.map(([, runId = '', count]) => [runId, Number(count)]));
}

/** Waits until the backup has all writes so far. */
async function untilArchived(project: ComposeProject): Promise<void> {
  const now = Number(await project.exec('backup', 'date +%s%3N'));
  const isArchived = async (): Promise<boolean> => {
    const text = await project.exec('backup', 'undermoon backup list demo --json');
    const { periods } = JSON.parse(text) as { periods: readonly { to: number }[] };
    return periods.some(({ to }) => to > now);
  };
  await until('the backup is up to date', isArchived, WAIT);
}

async function hasDataLossAlarm(project: ComposeProject): Promise<boolean> {
  return (await fetchStatus(project)).problems.some(({ code }) => code === 'RECENT_DATA_LOSS');
}

async function fetchStatus(
  project: ComposeProject,
): Promise<Pick<Status, 'problems' | 'margin' | 'clusters'>> {
  // The command exits with code 3 if a problem is critical.
  return JSON.parse(
    await project.exec('control-c', 'undermoon status --json || [ $? = 3 ]'),
  ) as Status;
}

function readPassword(project: ComposeProject): Promise<string> {
  return project.exec('control-c', 'cat /credentials/password');
}

async function runStep(what: string, attempt: () => Promise<void>): Promise<void> {
  const startedAt = performance.now();
  await attempt();
  console.info(`passed: ${what} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
}
