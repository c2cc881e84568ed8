// Sends every command in the table through a proxy. Forwarded commands must get the server's reply, and unsupported
// ones an error that gives the reason.
import { Buffer } from 'node:buffer';
import {
  COMMAND_ARITY,
  COMMAND_NAMES,
  isForwarded,
  getUnsupportedError,
  SUBCOMMAND_COUNT,
} from '@undermoon/commands';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';

const LEAVES = [...COMMAND_NAMES.keys()].filter((id) => SUBCOMMAND_COUNT[id] === 0);

let fixture: Fixture;
let reference: RedisServer;
let proxied: RawClient;
let direct: RawClient;

beforeAll(async () => {
  [fixture, reference] = await Promise.all([startFixture([ALL_SLOTS]), startRedis()]);
  proxied = await fixture.connect();
  direct = await RawClient.connect(reference.address);
});

afterAll(async () => {
  await Promise.all([proxied.close(), direct.close()]);
  await Promise.all([fixture.stop(), reference.stop()]);
});

async function query(
  client: RawClient,
  commands: readonly (readonly string[])[],
): Promise<RespValue[]> {
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  return client.replies(commands.length);
}

/** Builds the command with the minimum number of arguments, using the same key throughout. */
function buildSample(id: number): string[] {
  const args = COMMAND_NAMES[id]!.split('|');
  while (args.length < Math.abs(COMMAND_ARITY[id]!)) args.push('1');
  // A 1 ms TTL would make later replies for the same key nondeterministic.
  if (/^p?(?:expire|setex)$/.test(args[0]!)) args[1] = 'short-lived';
  // Give scripts one key. Stream reads take their keys after STREAMS.
  if (/^(?:eval|fcall)/.test(args[0]!)) args.push('1');
  else if (args[0] === 'xread') args.splice(1, 3, 'streams', '1', '1');
  else if (args[0] === 'xreadgroup') args.splice(4, 3, 'streams', '1', '1');
  return args;
}

describe('every command', () => {
  test("returns the server's reply byte for byte for forwarded commands", async () => {
    const commands = LEAVES.filter(isForwarded).map(buildSample);
    expect(commands.length).toBeGreaterThan(170);
    const [ours, theirs] = await Promise.all([query(proxied, commands), query(direct, commands)]);
    expect(commands.map((args, i) => [args[0], ours[i]])).toEqual(
      commands.map((args, i) => [args[0], theirs[i]]),
    );
    expect(proxied.receivedBytes.equals(direct.receivedBytes)).toBe(true);
  });

  test('rejects unsupported commands with a reason and without contacting a server', async () => {
    const ids = LEAVES.filter((id) => getUnsupportedError(id) !== '');
    await using server = await RawClient.connect(fixture.redis[0]!.address);
    expect(await proxied.command('SET', 'kept', '1')).toEqual({ type: 'simple', value: 'OK' });
    const before = await server.command('DBSIZE');
    const replies = await query(proxied, ids.map(buildSample));
    expect(replies).toEqual(ids.map((id) => ({ type: 'error', value: getUnsupportedError(id) })));
    expect(await server.command('DBSIZE')).toEqual(before);
  });

  test('rejects unsupported options but accepts the command without them', async () => {
    const errors = await query(proxied, [
      ['SORT', 'a', 'BY', 'w_*'],
      ['COPY', '{a}1', '{a}2', 'DB', '1'],
      ['MGET', 'a', 'b'],
    ]);
    expect(errors.map((reply) => reply.type)).toEqual(Array.from({ length: 3 }, () => 'error'));
    const [sorted, copied, script] = await query(proxied, [
      ['SORT', 'none', 'BY', 'nosort'],
      ['COPY', '{a}1', '{a}2', 'DB', '0'],
      ['EVAL', 'return KEYS[1]', '1', 'a'],
    ]);
    expect(sorted).toEqual({ type: 'array', items: [] });
    expect(copied).toEqual({ type: 'integer', value: 0 });
    expect(script).toEqual({ type: 'bulk', value: Buffer.from('a') });
  });

  test('lists only supported subcommands in HELP', async () => {
    for (const name of ['OBJECT', 'memory', 'XGROUP', 'xinfo', 'COMMAND', 'CLIENT', 'CLUSTER']) {
      const reply = await proxied.command(name, 'HELP');
      expect(reply.type).toBe('array');
    }
    const reply = await proxied.command('CLUSTER', 'HELP');
    const lines = 'items' in reply ? reply.items.map((item) => 'value' in item && item.value) : [];
    expect(lines).toContain('SLOTS');
    expect(lines).not.toContain('MEET');
  });
});
