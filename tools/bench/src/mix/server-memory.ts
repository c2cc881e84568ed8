import { getReplyText, parseInfo } from '@undermoon/resp';
import type { LoadDestination } from '../load.ts';
import { sendAll, sendRedisCommand } from '../redis-command.ts';

/** Fewer than the 500 scripts that a server keeps. */
const SCRIPT_COUNT = 300;

/** Sums the memory of the servers, including their Lua heaps after a garbage collection. */
export async function sumServerBytes(ports: readonly number[]): Promise<number> {
  let bytes = 0;
  for (const port of ports) {
    await sendRedisCommand(port, 'EVAL', 'collectgarbage()', '0');
    const info = parseInfo(getReplyText(await sendRedisCommand(port, 'INFO', 'memory')) ?? '');
    bytes += Number(info.get('used_memory')) + Number(info.get('used_memory_vm_total'));
  }
  return bytes;
}

/** Returns the servers' memory per script, for scripts that have a value in their text and use an undeclared key. */
export async function measureScriptBytes(
  destination: LoadDestination,
  serverPorts: readonly number[],
): Promise<number> {
  const runScript = (value: number): Promise<void> => {
    const script = `return redis.call('SET', KEYS[1] .. ':limit', ${value})`;
    return sendAll(destination, [['EVAL', script, '1', '{b}:rate']]);
  };
  // The first script opens connections. The others run one at a time, so that no buffer grows.
  await runScript(0);
  const beforeBytes = await sumServerBytes(serverPorts);
  for (let value = 1; value <= SCRIPT_COUNT; value += 1) await runScript(value);
  return ((await sumServerBytes(serverPorts)) - beforeBytes) / SCRIPT_COUNT;
}
