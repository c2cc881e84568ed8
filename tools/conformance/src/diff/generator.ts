import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import type { CommandList } from './command-list.ts';
import { CommandMaker } from './command-maker.ts';
import type { Port } from './port.ts';
import { type Batch, CONNECTIONS, createSingleUnit, type Unit } from './program.ts';
import { sceneNames, scenesFor } from './scenes.ts';

const UNITS_MAX = 24;
const SCENE_CHANCE = 0.06;
const RARE_CHANCE = 0.1;
/** These commands discard accumulated state, so they are sent a tenth as often. */
const RARE_NAMES: ReadonlySet<string> = new Set([
  'flushall',
  'flushdb',
  'reset',
  'script|flush',
  'function|flush',
]);

/** Unlike Redis, the proxy closes a connection after five failed logins in a row. */
const LOGINS_MAX = 4;

/** Redis 8 blocks a client during a synchronous flush, too. */
const BLOCKING_COMMAND = /^(?:flush(?:all|db)|b[lrz]|xread|wait)/;
const DIGEST_COMMANDS: ReadonlySet<string> = new Set(['evalsha', 'evalsha_ro', 'script|exists']);

/** Generates an endless random program, determined by the seed and the command list. */
export class ProgramGenerator {
  readonly #random: SeededRandom;
  readonly #maker: CommandMaker;
  readonly #names: ReadonlySet<string>;
  readonly #isValkey: boolean;
  readonly #referenceMayStall: boolean;
  #logins = 0;

  constructor(seed: number, list: CommandList, port: Port = 'cluster') {
    this.#random = seededRandom(seed);
    this.#isValkey = list.isValkey;
    this.#referenceMayStall = list.mayStall;
    this.#maker = new CommandMaker(this.#random.fork('commands'), list, port);
    this.#names = new Set(list.supported.map(({ name }) => name));
  }

  nextBatch(): Batch {
    const random = this.#random;
    const connection = random.int(CONNECTIONS);
    const count = random.chance(0.3) ? 1 : 1 + random.int(UNITS_MAX);
    const units: Unit[] = [];
    while (units.length < count && !units.some((unit) => endsBatch(unit) || this.#mayStall(unit))) {
      units.push(
        random.chance(SCENE_CHANCE) ? this.#scene(connection) : this.#singleCommand(connection),
      );
    }
    return { units, cutSeed: random.int(2 ** 31) };
  }

  /**
   * Valkey 9.1 does not run a large command that arrived behind a blocked one until it receives more input, and Redis 8.8
   * does not report a protocol error there.
   */
  #mayStall({ names }: Unit): boolean {
    return this.#referenceMayStall && names.some((name) => BLOCKING_COMMAND.test(name));
  }

  #singleCommand(connection: number): Unit {
    let made = this.#maker.make();
    while (made.name !== null && RARE_NAMES.has(made.name) && !this.#random.chance(RARE_CHANCE)) {
      made = this.#maker.make();
    }
    if (made.name === 'auth' && ++this.#logins > LOGINS_MAX) return this.#singleCommand(connection);
    const names = made.name === null ? [] : [made.name];
    return createSingleUnit(connection, made.request, made.rule, names);
  }

  #scene(connection: number): Unit {
    const random = this.#random;
    const scene = random.pick(scenesFor(this.#names));
    return scene.make({
      random,
      maker: this.#maker,
      names: this.#names,
      connection,
      isValkey: this.#isValkey,
    });
  }
}

/** Returns the supported commands that neither the grammar nor a scene covers. */
export function commandsWithoutGenerator(list: CommandList): string[] {
  const made = new Set(new CommandMaker(seededRandom(1), list).names);
  for (const name of sceneNames(new Set(list.supported.map((command) => command.name)))) {
    made.add(name);
  }
  return list.supported.map(({ name }) => name).filter((name) => !made.has(name));
}

/**
 * A batch ends when a connection closes. It also ends after a command that refers to a script by its digest: proxies
 * search the whole cluster for an unknown script, so they may find one that the same pipeline only sends later.
 */
function endsBatch({ closes, names }: Unit): boolean {
  return closes !== null || names.some((name) => DIGEST_COMMANDS.has(name));
}
