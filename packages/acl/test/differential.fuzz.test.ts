import { isArityOk, singleKeyIndex } from '@undermoon/commands';
import { encodeCommand, getReplyText, type RespValue } from '@undermoon/resp';
import { findRedis8, RawClient, sizeForTier, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { type AclUser, applyRules, compileUser } from '../src/index.ts';
import { createCommand, createRandom, createRules } from './random-input.ts';
import { createRequest } from './request.ts';

const engine = findRedis8();
const random = createRandom();
const ROUNDS = sizeForTier({ full: 400, long: 20_000 });
const COMMANDS_PER_ROUND = 50;
/** Its patterns match every key, so it is denied only ambiguous keys and the patterns of SORT. */
const PROBE = compileUser('+@all &* ~ ~?*');

test.skipIf(engine === null)(
  `parses rules and checks commands like Redis 8 (ACL_SEED=${random.seed})`,
  { timeout: sizeForTier({ full: 120_000, long: 1_800_000 }) },
  async () => {
    await using redis = await startRedis({ engine: engine ?? '' });
    await using client = await RawClient.connect(redis.address);
    const seen = new Set<string>();
    let definition: string | null = null;
    for (let round = 0; round < ROUNDS; round++) {
      const rules = [
        ...(round % 8 === 0 || definition === null ? ['reset'] : []),
        ...createRules(random),
      ];
      const reply = await client.command('ACL', 'SETUSER', 'u', ...rules);
      const applied = applyRules(definition, rules);
      const label = `${definition} with ${JSON.stringify(rules)}`;
      // Our errors do not repeat passwords.
      const expected = getText(reply).replace(/([( '][<>]).*':/, "$1...':");
      expect(applied.ok ? 'OK' : `ERR ${applied.message}`, label).toBe(expected);
      if (!applied.ok) continue;
      definition = applied.value;
      const list = await client.command('ACL', 'LIST');
      expect(`user u ${definition}`, label).toBe(getText('items' in list ? list.items[1] : list));
      for (const result of await compareChecks(client, compileUser(definition))) seen.add(result);
      client.forgetReceived();
    }
    expect([...seen].toSorted()).toEqual(['allowed', 'channel', 'command', 'key']);
  },
);

/** Compares random commands with ACL DRYRUN, and returns the kinds of results. */
async function compareChecks(client: RawClient, user: AclUser): Promise<readonly string[]> {
  const commands = Array.from({ length: COMMANDS_PER_ROUND }, () => createCommand(random))
    .map((args) => ({ args, ...createRequest(args) }))
    .filter(({ id, args }) => id >= 0 && isArityOk(id, args.length) && isComparable(args));
  const requests = commands.map(({ args }) => encodeCommand(['ACL', 'DRYRUN', 'u', ...args]));
  await client.send(Buffer.concat(requests));
  const replies = await client.replies(commands.length);
  const kinds: string[] = [];
  const differences = commands.flatMap(({ args, id, bytes, frame }, i) => {
    // Redis names the commands of vector sets in upper case.
    const expected = getText(replies[i])
      .replace(/^.*? the /, '')
      .replace(/^'V\w+' command/, (text) => text.toLowerCase());
    const denial = user.check(id, bytes, frame);
    const object = denial?.reason === 'command' ? denial.command : args[denial?.index ?? 0];
    const actual = denial === null ? 'OK' : `'${object}' ${denial.reason}`;
    const key = singleKeyIndex(id);
    const isShortcut =
      key > 0 && user.allowsSingleKey(id, bytes, frame.argStart[key] ?? 0, frame.argEnd[key] ?? 0);
    const isStricter = denial !== null && PROBE.check(id, bytes, frame) !== null;
    if (!isStricter) kinds.push(denial?.reason ?? 'allowed');
    const isSame = (actual === expected || isStricter) && (!isShortcut || expected === 'OK');
    return isSame ? [] : [{ user: user.definition, args, expected, actual, isShortcut }];
  });
  expect(differences).toEqual([]);
  return kinds;
}

/** DELEX needs more access than in Redis, and an MSETEX without its last value never runs. */
function isComparable([name = '', ...args]: readonly string[]): boolean {
  return !/^delex$/i.test(name) && !(/^msetex$/i.test(name) && args.length === 2 * Number(args[0]));
}

function getText(reply: RespValue | undefined): string {
  if (reply === undefined) return '';
  return reply.type === 'error' ? reply.value : (getReplyText(reply) ?? '');
}
