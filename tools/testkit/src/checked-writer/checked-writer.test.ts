import { expect, it } from 'vitest';
import { CheckedWriter } from './checked-writer.ts';

type Execute = () => unknown;

/** Runs a writer against an in-memory store that passes the third `command` through `fault`. */
async function write(
  command: string,
  fault: (execute: Execute) => unknown,
): Promise<CheckedWriter> {
  const values = new Map<string, string[]>();
  let count = 0;
  const send = async (key: string, [name, , value = '']: readonly string[]): Promise<unknown> => {
    // Yields to the event loop, as a socket would.
    await new Promise((resolve) => setImmediate(resolve));
    const list = values.get(key) ?? [];
    values.set(key, list);
    const execute = (): unknown => {
      if (name === 'LRANGE') return list;
      if (name === 'GET') return list.at(-1) ?? null;
      return list.push(name === 'INCR' ? `${list.length + 1}` : value);
    };
    return name === command && ++count === 3 ? fault(execute) : execute();
  };
  const writer = new CheckedWriter({ clients: [{ send }], prefix: 'test', workers: 1 });
  await writer.waitForWrites(0, 10_000, 30);
  return writer;
}

it.each<[string, string, (execute: Execute) => unknown]>([
  ['lost', 'RPUSH', () => 3],
  ['lost', 'INCR', () => 3],
  ['stale', 'SET', () => 'OK'],
  ['stale', 'GET', () => '2'],
  ['duplicate', 'RPUSH', (execute) => [execute(), execute()][1]],
  ['duplicate', 'INCR', (execute) => [execute(), execute()][1]],
])('detects a %s %s', async (kind, command, fault) => {
  const writer = await write(command, fault);
  await expect(writer.verify()).rejects.toThrow(`1 violations: ${kind}: test:`);
});

it.each([true, false])('reports an error, but no violation (executed: %s)', async (isExecuted) => {
  const error = new Error('connection lost');
  const writer = await write('INCR', (execute) => {
    if (isExecuted) execute();
    throw error;
  });
  await writer.verify();
  expect(writer.getErrors()).toEqual([error]);
  expect(writer.getErrors(performance.now())).toEqual([]);
  expect(writer.getLongestPauseMs(0)).toBeGreaterThan(15);
});

it('does not pass when keys cannot be read', async () => {
  const send = (): Promise<never> => Promise.reject(new Error('down'));
  const writer = new CheckedWriter({ clients: [{ send }], prefix: 'test', workers: 1 });
  await expect(writer.verify()).rejects.toThrow('unreadable');
});
