import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { newName, textOfReply } from '../migration-testbed.ts';
import { ensure, type Schedule } from '../schedule.ts';

type Step = readonly [command: readonly string[], reply: string];

/** Schedules whose clients send commands with keys in several slots. */
export const SPLIT_COMMANDS: readonly Schedule[] = [
  {
    name: 'split-commands',
    title: 'clients of the standalone ports pipeline split commands and transactions',
    testbed: { proxies: 3, hasStandalonePorts: true },
    run: async (testbed, scale) => {
      const end = new AbortController();
      const migrate = async (): Promise<void> => {
        for (let turn = 0; turn < 4 * scale && !end.signal.aborted; turn++) {
          const part = turn % testbed.owners.length;
          await testbed.plan(part, ((testbed.owners[part] ?? 0) + 1 + (part % 2)) % 3);
          await testbed.settle();
        }
      };
      // Only a client that does not pipeline has several slots sent to another proxy in one command.
      const clients = testbed.nodes.flatMap(({ standaloneAddress }) =>
        [1, 32].map((depth) => runClient(standaloneAddress ?? '', depth, end.signal)),
      );
      await Promise.all([migrate(), ...clients].map((task) => task.finally(() => end.abort())));
    },
  },
];

/** Sends `depth` commands at a time and checks every reply. */
async function runClient(address: string, depth: number, signal: AbortSignal): Promise<void> {
  await using client = await RawClient.connect(address);
  const keys = Array.from({ length: 12 }, newName);
  const queue: Step[] = [];
  for (let round = 0; !signal.aborted;) {
    while (queue.length < depth) queue.push(...createRound(keys, round++));
    const steps = queue.splice(0, depth);
    await client.send(Buffer.concat(steps.map(([command]) => encodeCommand(command))));
    for (const [command, expected] of steps) {
      const reply = await client.reply();
      const text = (reply.type === 'array' ? reply.items : [reply]).map(textOfReply).join();
      ensure(text === expected, `${command.join(' ')} returned ${text} instead of ${expected}`);
    }
    client.forgetReceived();
  }
}

function createRound(keys: readonly string[], round: number): Step[] {
  const index = round % keys.length;
  const counter = keys[index] ?? '';
  return [
    [['MSET', ...keys.flatMap((key, i) => [key, `${round + i}`])], 'OK'],
    [['INCR', counter], `${round + index + 1}`],
    [['MULTI'], 'OK'],
    [['INCR', counter], 'QUEUED'],
    [['EXEC'], `${round + index + 2}`],
    [['MGET', ...keys], keys.map((_, i) => round + i + (i === index ? 2 : 0)).join()],
    [['DEL', ...keys.slice(4)], `${keys.length - 4}`],
    [['TOUCH', ...keys], '4'],
    [['UNLINK', ...keys], '4'],
    [['EXISTS', ...keys], '0'],
  ];
}
