import assert from 'node:assert/strict';
import { CheckedWriter } from '@undermoon/testkit';
import { Application } from './application.ts';
import { readSteps, type Step } from './guide.ts';
import { expectRejected, readCredentials, Reconnector } from './rotation-checks.ts';
import { Shell } from './shell.ts';
import { ADMIN_DIR, CREDENTIALS, Site } from './site.ts';

const TIMEOUT_MS = 60_000;
/** A busy machine must not cause a failover or an election. Rejected logins show in the proxies' counters instead. */
const SLOW_DETECTION = {
  coordinator: '--proxy-down-ms 20000 --redis-down-ms 20000 --lease-ms 10000',
  broker: '--etcd-lease-ttl-seconds 20 --etcd-timeout-ms 10000',
};
/** Replaces the commands that need a running cluster. */
const OFFLINE = 'drain() { :; }; restart() { :; }; redis-cli() { :; }';

/**
 * Follows docs/guides/hardening.md on the cluster of docs/guides/machines.md while an application writes.
 * @param options.startsWithTls Applies the TLS configuration before the services start, without the rolling restarts.
 */
export async function followHardeningGuide(options: { startsWithTls: boolean }): Promise<void> {
  const site = await Site.boot();
  const [first] = site.machines;
  const steps = readSteps(site.readPage('hardening.md'));
  const shell = new Shell(first);
  try {
    site.install();
    for (const machine of site.machines) {
      for (const [name, flags] of Object.entries(SLOW_DETECTION)) {
        machine.run(
          `sed -i 's/--address/${flags} &/' /etc/systemd/system/undermoon-${name}.service`,
        );
      }
    }
    await shell.run(takeSection(steps, 'Prepare a shell')[0]?.script ?? '');
    const tlsSteps = takeSection(steps, 'Enable TLS');
    if (options.startsWithTls) {
      const scripts = tlsSteps.splice(0).map(({ script }) => script);
      const exports = scripts.join('').match(/^export .*$/gm) ?? [];
      await shell.run(`(${OFFLINE}\n${scripts.join('')})\n${exports.join('\n')}`);
      for (const line of exports) first.run(line.replace('$DIR', CREDENTIALS));
    }
    site.start();
    await shell.run(`wait_healthy ${first.host.ip}`);
    await runUnderLoad(site, shell, tlsSteps, steps);
  } catch (error) {
    site.printLogs();
    throw error;
  }
}

async function runUnderLoad(
  site: Site,
  shell: Shell,
  tlsSteps: readonly Step[],
  steps: Step[],
): Promise<void> {
  const [first, second] = site.machines;
  const readCa = (): string => first.readFile(`${CREDENTIALS}/ca.crt`);
  const readUser = (): { username: string; password: string } =>
    steps.some(({ section }) => section === 'Give each application a user')
      ? { username: 'default', password: site.readSecret('password') }
      : { username: 'shop', password: first.readFile(`${ADMIN_DIR}/shop.password`).trim() };
  const seeds = [first, second].map(({ host }) => `${host.ip}:6001`);
  await using application = new Application(
    seeds,
    tlsSteps.length > 0 ? readUser() : { ...readUser(), ca: readCa() },
  );
  await using writer = new CheckedWriter({
    clients: [application],
    prefix: 'shop',
    workers: 8,
    paceMs: 20,
    timeoutMs: TIMEOUT_MS,
  });
  const follow = async (
    some: readonly Step[],
    afterEach?: () => Promise<void>,
  ): Promise<string> => {
    let output = '';
    for (const { text, script } of some) {
      // The application changes only where the guide says so in bold.
      if (/\*\*(?:Switch|Give) /.test(text))
        await application.deploy({ ...readUser(), ca: readCa() });
      const startedAt = performance.now();
      output += await shell.run(script);
      await afterEach?.();
      await writer.waitForWrites(performance.now(), TIMEOUT_MS);
      const pauseMs = Math.round(writer.getLongestPauseMs(startedAt));
      console.info(`# ${script.trimEnd().split('\n').at(-1)}: longest pause ${pauseMs} ms`);
      // A new client may try a proxy that is restarting before it finds another.
      const nodeErrors = application.nodeErrors.splice(0);
      if (!/set_tls_mode|restart /.test(script)) assert.deepEqual(nodeErrors, [], script);
      assert.deepEqual([...writer.getErrors().map(String), ...application.errors], [], script);
    }
    return output;
  };

  await follow(tlsSteps);
  await follow(takeSection(steps, 'Give each application a user'));
  assert.match(await follow(takeSection(steps, 'Use tokens with roles')), /demo: healthy/);
  const verification = takeSection(steps, 'Verify');
  checkVerification(await follow(verification));

  const old = readCredentials(site);
  const reconnector = await Reconnector.start(site);
  await follow(takeSection(steps, 'Rotate credentials'), () => reconnector.waitForRound());
  await reconnector.finish();
  assert.deepEqual(steps, [], 'the guide has sections that the test does not know');
  checkVerification(await follow(verification));
  await expectRejected(site, old);
  if (tlsSteps.length > 0) {
    // The files must be enough to start everything again.
    const restartRedis = 'ssh $host systemctl restart undermoon-redis@{7001,7002}';
    const script = `for host in $HOSTS; do drain $host; ${restartRedis}; restart $host; done`;
    checkVerification(await follow([{ section: '', text: '', script }, ...verification]));
  }
  await writer.verify();
  console.info(`${writer.acknowledged} writes from ${application.clientCount} clients, 0 errors`);
}

function checkVerification(output: string): void {
  for (const expected of [/demo: healthy/, /certificate expires/, /ERR TLS required/, /NOPERM/]) {
    assert.match(output, expected);
  }
  assert.doesNotMatch(output, /warning|^critical|is drained/m);
}

/** Removes the steps of a section from `steps`. */
function takeSection(steps: Step[], name: string): Step[] {
  const count = steps.findLastIndex(({ section }) => section === name) + 1;
  assert.equal(steps[0]?.section, name);
  return steps.splice(0, count);
}
