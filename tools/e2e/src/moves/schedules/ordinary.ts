import { setTimeout as wait } from 'node:timers/promises';
import { RawClient, until } from '@undermoon/testkit';
import { factsOf, fillServer, requireSame } from '../key-facts.ts';
import { type MoveField, newName, textOfReply } from '../move-field.ts';
import { MovingClient, underLoad } from '../moving-client.ts';
import {
  beginHeldMove,
  demand,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
  untilSwept,
} from '../schedule.ts';

const LATE_MS = 30_000;
const KEYS_PER_SCALE = 10_000;
const EVERYWHERE = (): boolean => true;
/** Every second slot of a thousand, one slot, and all others. */
const FRAGMENTS: readonly (readonly string[])[] = [
  Array.from({ length: 500 }, (_, i) => `${2 * i + 2}-${2 * i + 2}`),
  ['0-0'],
  [...Array.from({ length: 500 }, (_, i) => `${2 * i + 1}-${2 * i + 1}`), '1001-16383'],
];

/** Nobody dies: slots are moved, given back, planned anew, in whatever pieces. */
export const ORDINARY: readonly Schedule[] = [
  {
    name: 'T1',
    title: 'keys of all types move while clients write',
    run: async (field, scale) => {
      await underLoad(field, async () => {
        const name = newName();
        await fillServer(field, 0, { name, count: KEYS_PER_SCALE * scale });
        const all = await factsOf(field, 0, isInLastQuarter);
        const facts = new Map([...all].filter(([key]) => key.startsWith(name)));
        await field.plan(LAST_QUARTER, 1);
        await field.settle();
        requireSame(facts, await factsOf(field, 1, isInLastQuarter));
        await untilSwept(field, 0);
      });
    },
  },
  {
    name: 'T2',
    title: 'the same slots move to and fro',
    run: async (field, scale) => {
      await underLoad(field, async () => {
        for (let turn = 0; turn < 2 * scale; turn++) {
          await field.plan(LAST_QUARTER, (turn + 1) % 2);
          await field.settle();
        }
        await untilSwept(field, 1);
      });
    },
  },
  {
    name: 'T11',
    title: 'the destination has old values of the same keys, and others',
    run: async (field) => {
      const name = newName();
      await fillServer(field, 0, { name, count: 4000 });
      const facts = await factsOf(field, 0, isInLastQuarter);
      const old = "for i = 0, 8000 do redis.call('SET', ARGV[1] .. i, 'old') end";
      await field.askServer(1, 'EVAL', old, '0', name);
      await field.plan(LAST_QUARTER, 1);
      await field.settle();
      const found = await factsOf(field, 1, isInLastQuarter);
      requireSame(facts, found);
      demand(found.size === facts.size, `${found.size} keys instead of ${facts.size}`);
    },
  },
  {
    name: 'T12',
    title: 'a move is cancelled, the slots go elsewhere, and later to where keys were left',
    field: { proxies: 3 },
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn, facts, move } = await beginHeldMove(field);
        demand(await field.cancel(move), 'the move was not cancelled');
        await field.tell();
        goOn();
        const client = new MovingClient(field.addresses);
        const [gone = '', ...rest] = facts.keys();
        await client.sure('DEL', gone);
        for (const owner of [2, 1]) {
          await field.plan(LAST_QUARTER, owner);
          await field.settle();
        }
        const found = await factsOf(field, 1, isInLastQuarter);
        demand(!found.has(gone), 'a deleted key is back');
        requireSame(new Map(rest.map((key) => [key, facts.get(key) ?? ''])), found);
        await client.close();
      });
    },
  },
  {
    name: 'T19',
    title: 'keys that live for milliseconds are written all the time',
    run: async (field) => {
      const name = newName();
      const client = new MovingClient(field.addresses);
      const end = new AbortController();
      const writing = (async () => {
        for (let i = 0; !end.signal.aborted; i++) {
          await client.sure('SET', `${name}${i}`, 'x', 'PX', `${1 + (i % 50)}`);
        }
      })();
      const { goOn } = await beginHeldMove(field);
      goOn();
      await field.settle();
      end.abort();
      await writing;
      await until(
        'all of them have expired',
        async () => {
          const found = await factsOf(field, 1, EVERYWHERE);
          return [...found.keys()].every((key) => !key.startsWith(name));
        },
        { timeoutMs: 5000 },
      );
      await client.close();
    },
  },
  {
    name: 'T27',
    title: 'a client sends writes of one key together',
    run: async (field) => {
      const client = await RawClient.connect(field.station(0).relay.address);
      const name = newName();
      const key = `{${name}}`;
      const end = new AbortController();
      const rounds = (async () => {
        for (let round = 0; !end.signal.aborted; round++) {
          const words = [
            `SET ${key} 1`,
            `SET ${key} 2`,
            `DEL ${key}`,
            `SET ${key} 3`,
            `GET ${key}`,
          ];
          await client.send(`${words.join('\r\n')}\r\n`);
          const replies = await client.replies(words.length);
          const moved = replies.findIndex(({ type }) => type === 'error');
          const after = moved < 0 ? [] : replies.slice(moved);
          demand(
            after.every(({ type }) => type === 'error'),
            'some of them after a redirection',
          );
          const last = replies.at(-1);
          demand(moved >= 0 || (last !== undefined && textOfReply(last) === '3'), 'another order');
        }
      })();
      for (const to of [1, 0]) {
        for (let part = 0; part < field.owners.length; part++) await field.plan(part, to);
        await field.settle();
      }
      end.abort();
      await rounds;
      await client.close();
    },
  },
  {
    name: 'T30',
    title: 'of two moves out of one server, one ends and the other is planned anew',
    field: { proxies: 3 },
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn, facts, move } = await beginHeldMove(field);
        const other = await field.plan(0, 2);
        await until('the other one is done', () => field.isFinished(other), { timeoutMs: LATE_MS });
        await field.commit();
        field.moves = [{ ...move, epoch: field.epoch + 1 }];
        await field.tell();
        goOn();
        await field.settle();
        requireSame(facts, await factsOf(field, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'T31',
    title: 'more slots are to move during a move, in both directions',
    run: async (field) => {
      await field.plan(0, 1);
      await field.settle();
      await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        await field.plan(1, 1);
        await field.plan(0, 0);
        goOn();
        await field.settle();
      });
    },
  },
  {
    name: 'T32',
    title: 'new metadata comes every 100 ms, with the same move',
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn, move } = await beginHeldMove(field);
        const attempt = (await field.progress(move)).get('attempt');
        for (let push = 0; push < 15; push++) {
          await field.tell();
          await wait(100);
        }
        const now = (await field.progress(move)).get('attempt');
        demand(now === attempt, `the copy began anew: attempt ${now} after ${attempt}`);
        goOn();
        await field.settle();
      });
    },
  },
  {
    name: 'T33',
    title: 'the ends hear of the commit at different times',
    run: async (field) => {
      await underLoad(field, async () => {
        for (const [to, order] of [
          [1, [0, 1]],
          [0, [0, 1]],
        ] as const) {
          const move = await field.plan(LAST_QUARTER, to);
          await until('handed over', () => field.isFinished(move), { timeoutMs: LATE_MS });
          await field.commit();
          for (const index of order) {
            await field.tell([index]);
            await wait(500);
          }
        }
      });
    },
  },
  {
    name: 'T37',
    title: 'clients of a third proxy that does not know of the move',
    field: { proxies: 3 },
    run: async (field) => {
      const writers = await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        field.absent.add(2);
        goOn();
        await field.settle();
        await wait(1000);
        field.absent.clear();
        await field.tell();
      });
      demand(writers.maxRedirects <= 4, `${writers.maxRedirects} redirections`);
    },
  },
  {
    name: 'T39',
    title: 'keys are empty, binary, a megabyte long, or share a tag',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const tag = newName();
      const long = 'k'.repeat(1024 * 1024);
      const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
      const keys = ['', bytes, long, '{}x', 'a{}b', `{${tag}`, `{{${tag}}}`, '\r\n$5'];
      for (let i = 0; i < 1000; i++) keys.push(`{${tag}}${i}`);
      for (const [i, key] of keys.entries()) await client.sure('SET', key, `value ${i}`);
      const facts = await factsOf(field, 0, EVERYWHERE);
      demand(facts.size === keys.length, `${facts.size} keys were written`);
      for (let part = 0; part < field.owners.length; part++) await field.plan(part, 1);
      await field.settle();
      requireSame(facts, await factsOf(field, 1, EVERYWHERE));
      for (const [i, key] of keys.entries()) {
        demand(textOfReply(await client.sure('GET', key)) === `value ${i}`, `key ${i} is lost`);
      }
      await client.close();
    },
  },
  {
    name: 'T40',
    title: 'streams with groups, logs, places and bits',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const keys = Array.from({ length: 40 }, () => newName());
      for (const key of keys) {
        for (let id = 1; id <= 5; id++) await client.sure('XADD', `s${key}`, `${id}-1`, 'f', 'v');
        await client.sure('XGROUP', 'CREATE', `s${key}`, 'group', '0');
        const read = ['GROUP', 'group', 'me', 'COUNT', '3', 'STREAMS', `s${key}`, '>'];
        await client.sure('XREADGROUP', ...read);
        await client.sure('XACK', `s${key}`, 'group', '1-1');
        await client.sure('XDEL', `s${key}`, '5-1');
        await client.sure('PFADD', `p${key}`, 'a', 'b');
        await client.sure('GEOADD', `g${key}`, '1', '2', 'place');
        await client.sure('SETBIT', `b${key}`, '100000', '1');
      }
      const factsBefore = await factsOf(field, 0, EVERYWHERE);
      const before = await streamFacts(field, 0, keys);
      for (let part = 0; part < field.owners.length; part++) await field.plan(part, 1);
      await field.settle();
      requireSame(factsBefore, await factsOf(field, 1, EVERYWHERE));
      requireSame(before, await streamFacts(field, 1, keys));
      await client.close();
    },
  },
  {
    name: 'T42',
    title: 'slots without keys, in 500 pieces, one alone, and all',
    field: { parts: FRAGMENTS },
    run: async (field) => {
      await underLoad(field, async () => {
        for (let part = 0; part < FRAGMENTS.length; part++) {
          await field.plan(part, 1);
          await field.settle();
        }
      });
    },
  },
  {
    name: 'T44',
    title: 'the configuration asks for a scan of no keys at a time',
    run: async (field) => {
      field.config = ['migration_scan_count', '0'];
      await underLoad(field, async () => {
        await field.plan(LAST_QUARTER, 1);
        await field.settle();
      });
    },
  },
];

/** Streams with their groups, and what these have not acknowledged; without times. */
async function streamFacts(
  field: MoveField,
  index: number,
  keys: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const facts = new Map<string, string>();
  for (const key of keys) {
    const groups = await field.askServer(index, 'XINFO', 'GROUPS', `s${key}`);
    const pending = await field.askServer(index, 'XPENDING', `s${key}`, 'group');
    facts.set(key, JSON.stringify([groups, pending]));
  }
  return facts;
}
