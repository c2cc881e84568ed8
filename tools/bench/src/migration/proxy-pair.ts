import { availableParallelism } from 'node:os';
import { RawClient, type RedisServer, startOldProxy, until } from '@undermoon/testkit';
import { proxyFile, REPOSITORY } from '../programs.ts';
import { PROBE_KEY, startUndermoon, type ProxyInstance } from '../proxy-target.ts';
import { askRedis } from '../redis-command.ts';
import { LAST_SLOT, MOVE_MS_MAX, type Mover, type ServerPair } from './server-pair.ts';

/** Puts a proxy before each server, and tells them of the move as a coordinator would. */
export async function throughProxies(pair: ServerPair, bytesPerSecond = 0): Promise<Mover> {
  const from = await startBeside(pair.source);
  const to = await startBeside(pair.destination);
  return {
    address: addressOf(from),
    pids: [from.process.pid, to.process.pid],
    move: () =>
      moveBetween(
        pair,
        addressOf(from),
        addressOf(to),
        `migration_fixed_bytes_per_second ${bytesPerSecond}`,
      ),
    heldMs: () => heldMsIn(from.process.output),
    stop: () => Promise.all([from.stop(), to.stop()]),
  };
}

/** The same with a stand-in for undermoon 0.6 as the source, which is told to be as fast as it can. */
export async function fromOldProxy(pair: ServerPair): Promise<Mover> {
  const from = await startOldProxy({ scanCount: 1000, scanIntervalUs: 0 });
  const to = await startBeside(pair.destination);
  // Such a move does not begin while the destination has keys that it cannot explain.
  await askRedis(pair.destination.port, 'DEL', PROBE_KEY);
  return {
    pids: [to.process.pid],
    move: () => moveBetween(pair, from.address, addressOf(to), 'migration_scan_count 1000'),
    stop: () => {
      from.destroy();
      return to.stop();
    },
  };
}

/** For how long commands were held at each hand-over, by the log of a proxy. */
export function heldMsIn(log: string): readonly number[] {
  return [...log.matchAll(/"heldMs":(\d+)/g)].map(([, ms]) => Number(ms));
}

async function startBeside({ port }: RedisServer): Promise<ProxyInstance> {
  await askRedis(port, 'SET', PROBE_KEY, 'there');
  const cores = `0-${availableParallelism() - 1}`;
  return startUndermoon({ cores, redisPorts: [port], program: proxyFile(REPOSITORY) });
}

const addressOf = ({ port }: ProxyInstance): string => `127.0.0.1:${port}`;

async function moveBetween(
  pair: ServerPair,
  from: string,
  to: string,
  config: string,
): Promise<void> {
  const [source, destination] = [pair.source.address, pair.destination.address];
  const task = `1 0-${LAST_SLOT} 2 ${from} ${source} ${to} ${destination}`;
  const giving = (at: string): string => `${at} 1 ${LAST_SLOT + 1}-16383 ${at} MIGRATING ${task}`;
  const taking = (at: string): string => `${at} IMPORTING ${task}`;
  await using giver = await RawClient.connect(from);
  await using taker = await RawClient.connect(to);
  await tell(taker, `${taking(destination)} PEER ${giving(from)}`);
  await tell(giver, `${giving(source)} PEER ${taking(to)} CONFIG ${config}`);
  const isFinished = async (): Promise<boolean> => {
    const reply = await taker.command('UMCTL', 'INFOMGR');
    return reply.type === 'array' && reply.items.length > 0;
  };
  await until('the slots have moved', isFinished, { timeoutMs: MOVE_MS_MAX, intervalMs: 50 });
}

async function tell(proxy: RawClient, nodes: string): Promise<void> {
  const reply = await proxy.command(...`UMCTL SETCLUSTER v2 2 NOFLAG bench ${nodes}`.split(' '));
  if (reply.type === 'error') throw new Error(reply.value);
}
