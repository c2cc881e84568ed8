// The gate checks a client's commands, but the server checks those of its scripts, and servers differ in the keys, flags
// and categories that they find. So every command of each server, with arguments that are generated from its COMMAND DOCS,
// must fail in a script if the gate denies it.
import { ACL_CATEGORY_NAMES } from '@undermoon/commands';
import { decodeReply } from '@undermoon/resp';
import { findRedis8, findValkey, type RawClient, startRedis } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from '../../src/index.ts';
import { expandArguments, getField, toText } from '../command-forms.ts';
import { connect, pipeline, send } from './tenant-fixture.ts';

const CALL = ['EVAL', 'return redis.pcall(unpack(ARGV))', '0'];
const KEY = '<key>';
const KEYS = ['rw:1', 'r:1', 'w:1', 'none:1'];
const KEY_RULES = [
  '+@all ~rw:* %R~r:* %W~w:* &rw:*',
  '+@all %R~* %W~w:* &*',
  '+@all %W~* &*',
  '+@all ~rw:* (+@all %R~r:* %R~w:*) (+@all %W~w:* %W~none:*)',
];
const CATEGORY_RULES = ACL_CATEGORY_NAMES.flatMap((name) => [
  `~* &* +@all -@${name} +eval`,
  `~* &* +@${name} +eval`,
]);
/** These use no data. The proxy itself needs COMMAND GETKEYS in scripts. */
const HARMLESS = /^(?:command getkeys|hotkeys help|commandlog help)/;
/** Errors that depend on the data, and so show that the command has passed the server's check. */
const DATA_ERROR = /^(?:WRONGTYPE|NOGROUP|BUSY)|no such key|requires the key|not exist/i;
const BATCH_SIZE = 500;

type Command = readonly string[];

/** Lists the forms of each command and subcommand in a reply to COMMAND DOCS. */
function listForms(docs: unknown): Command[][] {
  return [...(docs instanceof Map ? docs : [])].flatMap(([name, doc]: [unknown, unknown]) => {
    const words = toText(name).toLowerCase().split('|');
    const forms = expandArguments(getField(doc, 'arguments'), KEY);
    const own = forms.map((args) => [...words, ...args]);
    return [own, ...listForms(getField(doc, 'subcommands'))];
  });
}

/** Adds what COMMAND DOCS does not describe: missing and surplus arguments, repeated options and NUL bytes. */
function mutate(forms: readonly Command[]): Command[] {
  const [required = []] = forms;
  return forms.flatMap((form) => {
    const options = form.slice(required.length);
    const isKeyword = (arg: string): boolean => /^[A-Z]+$/.test(arg);
    return [
      ...form.map((_, i) => form.slice(0, i + 1)),
      [...form, KEY],
      form.map((arg) => (arg === '1' ? KEY : arg)),
      form.map((arg) => (isKeyword(arg) ? `${arg}\0x` : arg)),
      form.map((arg) => arg.toLowerCase()),
      ...(options.length === 0 ? [] : forms.map((other) => [...other, ...options])),
    ];
  });
}

/** Gives each key in turn every kind of access, while the other keys have the same kind. */
function assignKeys(form: Command): Command[] {
  const positions = form.flatMap((arg, i) => (arg === KEY ? [i] : []));
  if (positions.length === 0) return [form];
  return KEYS.flatMap((others) => {
    const all = form.map((arg) => (arg === KEY ? others : arg));
    return positions.flatMap((position) => KEYS.map((key) => all.with(position, key)));
  });
}

function removeDuplicates(commands: readonly Command[]): Command[] {
  return [...new Map(commands.map((command) => [command.join(' '), command])).values()];
}

/** Returns the number of commands that the gate denies, and adds those that a script can run to `escaped`. */
async function compare(
  [admin, user]: readonly [RawClient, RawClient],
  commands: readonly Command[],
  escaped: (command: Command) => void,
): Promise<number> {
  let deniedCount = 0;
  for (let start = 0; start < commands.length; start += BATCH_SIZE) {
    const batch = commands.slice(start, start + BATCH_SIZE);
    const verdicts = await pipeline(admin, ...batch.map((args) => ['ACL', 'DRYRUN', 'u', ...args]));
    const denied = batch.filter((_, i) => verdicts[i]?.startsWith('This user has no') === true);
    const replies = await Promise.all(denied.map((args) => user.command(...CALL, ...args)));
    for (const [i, reply] of replies.entries()) {
      if (reply.type !== 'error' || DATA_ERROR.test(reply.value)) escaped(denied[i] ?? []);
    }
    deniedCount += denied.length;
    for (const client of [admin, user]) client.forgetReceived();
  }
  return deniedCount;
}

const KEYS_AND_CHANNELS = { kind: 'keys and channels', ruleSets: KEY_RULES, isMutated: true };
const CATEGORIES = { kind: 'categories', ruleSets: CATEGORY_RULES, isMutated: false };

// The rules for keys take ten times as long. The long tier checks them with each server as UNDERMOON_ENGINE.
describe.each([
  { name: 'the default server', engine: undefined, cases: [KEYS_AND_CHANNELS, CATEGORIES] },
  { name: 'Redis 8', engine: findRedis8(), cases: [CATEGORIES] },
  { name: 'Valkey', engine: findValkey(), cases: [CATEGORIES] },
])('$name', ({ engine, cases }) => {
  test.skipIf(engine === null).each(cases)(
    'a script cannot do what rules for $kind deny',
    async ({ ruleSets, isMutated }) => {
      const redis = await startRedis(typeof engine === 'string' ? { engine } : {});
      onTestFinished(() => redis.stop());
      const server = await connect(redis.address);
      await send(server, 'HELLO', '3');
      server.forgetReceived();
      await server.command('COMMAND', 'DOCS');
      const forms = listForms(decodeReply(server.receivedBytes));
      const commands = removeDuplicates(
        isMutated
          ? removeDuplicates(forms.flatMap(mutate)).flatMap(assignKeys)
          : forms.flatMap((each) => each.slice(0, 1)),
      ).filter((args) => !HARMLESS.test(args.join(' ')));
      await using proxy = await createProxyServer({
        address: '127.0.0.1:0',
        upstream: `redis://${redis.address}`,
        upstreamScriptUsers: true,
      }).listen();
      const admin = await connect(proxy.address);
      const escapes: Record<string, string> = {};
      for (const rules of ruleSets) {
        const words = rules.match(/\(.*?\)|\S+/g) ?? [];
        expect(await send(admin, 'ACL', 'SETUSER', 'u', 'reset', 'on', '>pw', ...words)).toBe('OK');
        const user = await connect(proxy.address);
        expect(await pipeline(user, 'AUTH u pw', ['EVAL', 'return 1', '0'])).toEqual(['OK', '1']);
        const deniedCount = await compare([admin, user], commands, (args) => {
          escapes[`${args[0]} with ${rules}`] ??= JSON.stringify(args.join(' '));
        });
        expect(deniedCount, rules).toBeGreaterThan(isMutated ? 1000 : 0);
      }
      expect(escapes).toEqual({});
    },
    600_000,
  );
});
