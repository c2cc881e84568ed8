import { fileURLToPath } from 'node:url';
import { encodeCommand } from '@undermoon/resp';
import { RawClient, startProgram } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { query, formatReply } from '../use-replicated.ts';
import { useServers } from '../use-servers.ts';
import { ScriptedCoordinator, setMaster, startBlackhole } from './lease-fixture.ts';

const PROCESS = fileURLToPath(new URL('proxy-process.ts', import.meta.url));
const LEASE_MS = 2000;
const CLIENTS = 20;

const servers = useServers(1);

/** Writes in a loop until `until` returns true. */
async function write(client: RawClient, until: () => boolean): Promise<number> {
  let acknowledged = 0;
  while (!until()) {
    const reply = await client.command('INCR', 'count');
    if (reply.type === 'integer') acknowledged++;
  }
  return acknowledged;
}

test.each([{ threads: 1 }, { threads: 2 }])(
  'executes nothing after a freeze until the lease is renewed, with $threads event loops',
  async ({ threads }) => {
    const [redis] = servers;
    await using partner = await startBlackhole();
    await using program = startProgram(PROCESS, [`${threads}`]);
    const address = await program.firstLine;
    await setMaster(address, redis?.address ?? '', partner.address);
    // Once leases are enabled, an empty master waits for the partner proxy, which is unresponsive here.
    await using first = await RawClient.connect(address);
    await expect.poll(() => query(first, 'SET known 1')).toBe('OK');
    await using coordinator = await ScriptedCoordinator.connect(address);
    await using direct = await RawClient.connect(redis?.address ?? '');
    const clients = await Promise.all(
      Array.from({ length: CLIENTS }, () => RawClient.connect(address)),
    );
    await coordinator.renew(LEASE_MS, '1');
    let isOver = false;
    const work = Promise.all(clients.map((client) => write(client, () => isOver)));
    await expect
      .poll(async () => {
        await coordinator.lease(LEASE_MS, '1');
        return Number(await query(direct, 'GET count'));
      })
      .toBeGreaterThan(1000);
    process.kill(program.pid, 'SIGSTOP');
    // Let Redis execute what it has received. After that, only the frozen process could add writes.
    await expect
      .poll(async () => {
        const [before, after] = [
          await query(direct, 'GET count'),
          await query(direct, 'GET count'),
        ];
        return before === after;
      })
      .toBe(true);
    const count = await query(direct, 'GET count');
    // These commands and lease grants queue up in the process's sockets. The grants expire before it resumes.
    const late = await RawClient.connect(address);
    await late.send(
      Buffer.concat(Array.from({ length: 500 }, () => encodeCommand(['INCR', 'count']))),
    );
    const probes = Promise.all([1, 2, 3].map(() => coordinator.lease(LEASE_MS, '1')));
    const end = performance.now() + 1.2 * LEASE_MS;
    await expect.poll(() => performance.now() > end, { timeout: 10_000 }).toBe(true);
    process.kill(program.pid, 'SIGCONT');
    const [refused] = await late.replies(500);
    expect(formatReply(refused!)).toMatch(/^CLUSTERDOWN/);
    expect(await query(direct, 'GET count')).toBe(count);
    await probes;
    isOver = true;
    const acknowledged = await work;
    expect(acknowledged.reduce((sum, one) => sum + one, 0)).toBeLessThanOrEqual(Number(count));
    await coordinator.renew(LEASE_MS, '1');
    expect(await query(late, 'INCR count')).toBe(`${Number(count) + 1}`);
    await Promise.all([...clients, late].map((client) => client.close()));
  },
);
