// A rolling upgrade need not send every message, so this asks a proxy for each one that the previous release has.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { freeClusterPort, startProgram, until } from '@undermoon/testkit';
import { programFile } from '../programs.ts';
import { proxyEpoch, queryNode } from '../query-node.ts';
import { WAIT } from './mixed-cluster.ts';

/** Without arguments, these get the same error as an unknown subcommand. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  EXISTS: ['key'],
  PUBSUB: ['LINK'],
  WAIT: ['0-0', '', '0', '', '0', 'WAIT', '0', '1'],
  WRITABLE: ['key'],
};

export async function checkMessages(previous: string): Promise<string> {
  const table = path.join(previous, 'packages/proxy-core/src/auth/umctl-table.ts');
  const entries = readFileSync(table, 'utf8').matchAll(/^ {2}([A-Z]+): \{ permission/gm);
  const names = Array.from(entries, ([, name = '']) => name);
  assert.ok(names.includes('SHUTDOWN'), `${table} lists no subcommands`);
  const address = `127.0.0.1:${await freeClusterPort()}`;
  await using _proxy = startProgram(programFile('undermoon-proxy'), ['--address', address]);
  await until('the proxy responds', () => proxyEpoch(address), WAIT);
  const isUnknown = async (name: string): Promise<boolean> => {
    const reply = await queryNode(address, 'UMCTL', name, ...(ARGUMENTS[name] ?? []));
    return reply.type === 'error' && reply.value === 'Invalid sub command';
  };
  assert.ok(await isUnknown('NOSUCH'));
  const missing: string[] = [];
  for (const name of names) if (name !== 'SHUTDOWN' && (await isUnknown(name))) missing.push(name);
  assert.deepEqual(missing, [], `UMCTL lacks ${missing.join(', ')}`);
  return `${names.length - 1} subcommands of UMCTL`;
}
