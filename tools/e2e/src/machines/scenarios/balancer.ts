import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { findRedisPy, until } from '@undermoon/testkit';
import { LAB_DIR } from '../../chaos/enter-lab.ts';
import { LoadProcess } from '../../maintenance/load-process.ts';
import { readGuideCommands } from '../guide.ts';
import type { Machine } from '../machine.ts';
import { findScaleCommand, getInitCommand, PATIENTLY, type Site } from '../site.ts';
import { findHaproxy } from '../workspace.ts';

const NAME = 'redis.example.com';
const SECOND_NAME = 'cache.example.com';
const PORT = 6379;
/** The kernel resets the connections that a proxy has not accepted when it closes its port, and redis-py 6 does not retry those. */
const CUT_OFF_HANDSHAKE = /^redis-py: reconnecting failed ConnectionError(?!.*certificate)/i;

/** redis-py knows only a DNS name, which it verifies. The guide's HAProxy configuration takes it to the machines. */
export async function writeThroughBalancer(site: Site): Promise<void> {
  const [[first, second, third], fourth] = await Promise.all([site.bootThree(), site.boot()]);
  await site.add(first, `${getInitCommand(first)} --dns-names ${NAME}`);
  for (const machine of [second, third]) await site.add(machine);
  await using _balancer = await startBalancer([first, second, third, fourth]);
  const { password, ca } = site.readLogin();
  const python = findRedisPy() ?? assert.fail('redis-py is not installed');
  const argv = [python, `${import.meta.dirname}/balancer.py`, password, ca] as const;
  const load = new LoadProcess({ library: 'redis-py', argv });
  using _load = { [Symbol.dispose]: () => load.stop() };
  const expectNoErrors = async (during: string, except?: RegExp): Promise<void> => {
    const failures = await load.takeFailures();
    console.info(`  errors during ${during}: ${failures.join('; ') || 'none'}`);
    assert.deepEqual(
      failures.filter((each) => except?.test(each) !== true),
      [],
    );
  };
  // HAProxy spreads these connections over the machines.
  for (const name of ['a', 'b', 'c', 'reconnecting']) await load.addClient(name, `${NAME}:${PORT}`);

  await fourth.run(`${findScaleCommand(await site.add(fourth))} --yes`);
  await site.expectShape(4, 1);
  await expectNoErrors('the scale-out');

  for (const machine of site.machines) await machine.run('undermoon machine upgrade');
  await expectNoErrors('the upgrade', CUT_OFF_HANDSHAKE);

  await second.powerOff();
  const deadline = performance.now() + PATIENTLY.timeoutMs;
  for (let failures; (failures = (await load.takeFailures()).join('; ')) !== '';) {
    console.info(`  errors after the loss of a machine: ${failures}`);
    // A client that has lost a write exits, and so makes no progress.
    assert.doesNotMatch(failures, /no progress|certificate/i);
    assert.ok(performance.now() < deadline, 'the errors do not end');
  }

  let isDone = false;
  const change = first.run(
    `undermoon machine dns ${NAME},${SECOND_NAME} 2>&1 && exit 1; test $? = 4`,
  );
  const syncOthers = async (): Promise<boolean> => {
    for (const machine of [third, fourth]) await machine.run('systemctl start undermoon-sync');
    return isDone;
  };
  const [output] = await Promise.all([
    change.finally(() => (isDone = true)),
    until('the names have changed', syncOthers, { ...PATIENTLY, intervalMs: 5000 }),
  ]);
  assert.ok(output.includes(`${second.address} does not respond`), output);
  await load.addClient('renamed', `${SECOND_NAME}:${PORT}`);
  await second.boot();
  // The first certificate that it presents has the new name.
  const handshake = `openssl s_client -connect ${second.address}:6002 </dev/null 2>/dev/null | openssl x509 -noout -ext subjectAltName`;
  const served = await until(
    'the proxy has started',
    async () => (await second.attempt(handshake)).stdout || null,
    PATIENTLY,
  );
  assert.ok(served.includes(`DNS:${SECOND_NAME}`), served);
  await site.waitUntilHealthy();
  await expectNoErrors('the change of names and the return of the machine');
  await site.clear();
}

/** Starts HAProxy in the lab, and makes both names resolve to it. */
async function startBalancer(machines: readonly Machine[]): Promise<AsyncDisposable> {
  writeFileSync(`${LAB_DIR}/hosts`, `127.0.0.1 localhost ${NAME} ${SECOND_NAME}\n`);
  execFileSync('mount', ['--bind', `${LAB_DIR}/hosts`, '/etc/hosts']);
  const guide = readGuideCommands('Use one name and a load balancer', 'haproxy');
  const servers = machines.map(({ host }) => `  server ${host.name} ${host.ip}:6002`);
  const config = [...guide.filter((line) => !line.startsWith('  server ')), ...servers, ''];
  writeFileSync(`${LAB_DIR}/haproxy.cfg`, config.join('\n'));
  const { file, env } = findHaproxy();
  const haproxy = spawn(file, ['-f', `${LAB_DIR}/haproxy.cfg`], { env, stdio: 'inherit' });
  const isListening = async (): Promise<boolean> => {
    const socket = connect(PORT, NAME);
    await once(socket, 'connect').finally(() => socket.destroy());
    return true;
  };
  await until('HAProxy listens', isListening, PATIENTLY);
  return { [Symbol.asyncDispose]: async () => void haproxy.kill('SIGKILL') };
}
