import { setTimeout as wait } from 'node:timers/promises';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { type RawClient, type SeededRandom, until, within } from '@undermoon/testkit';
import { connectWith } from '../databases.ts';
import { PASSWORD, SCRIPTS } from './commands.ts';
import type { Model } from './model.ts';
import { RandomSession, type Step } from './random-session.ts';

const STEPS_MAX = 30;
const PAUSE_MS_MAX = 20;
const TIMEOUT_MS = 90_000;
/** A proxy that knows the ACL users has its metadata. */
const HANDSHAKE = [
  ['AUTH', 'alice', PASSWORD],
  ['AUTH', PASSWORD],
  ...SCRIPTS.map((script) => ['SCRIPT', 'LOAD', script]),
];

/** Sends random pipelines to a standalone port, and checks their replies. */
export class FuzzClient {
  /** The number of pipelines that have been answered completely. */
  pipelineCount = 0;
  readonly #id: number;
  readonly #address: string;
  readonly #random: SeededRandom;
  readonly #model: Model;
  #lastValue = 0;

  constructor(id: number, address: string, random: SeededRandom, model: Model) {
    this.#id = id;
    this.#address = address;
    this.#random = random;
    this.#model = model;
  }

  /** Runs until `signal` is aborted, or throws at the first wrong reply. */
  async run(hasFaults: boolean, signal: AbortSignal): Promise<void> {
    const [id, random, model] = [this.#id, this.#random, this.#model];
    const nextValue = (): string => `${id}.${++this.#lastValue}`;
    const connect = (): Promise<RawClient> =>
      until('a client connects', () => connectWith(this.#address, HANDSHAKE, TIMEOUT_MS), {
        timeoutMs: hasFaults ? TIMEOUT_MS : 0,
      });
    while (!signal.aborted) {
      await using connection = await connect();
      await using waker = await connect();
      const session = new RandomSession({ id, random, model, hasFaults, nextValue });
      let isOpen = true;
      while (isOpen && !signal.aborted) {
        const steps = Array.from({ length: 1 + random.int(STEPS_MAX) }, () => session.generate());
        isOpen = await this.#send(connection, waker, steps.flat());
      }
      if (!isOpen && !hasFaults) throw new Error(`client ${id} was disconnected without a fault`);
    }
  }

  /** Returns `false` if the connection was closed. */
  async #send(connection: RawClient, waker: RawClient, steps: readonly Step[]): Promise<boolean> {
    const commands = steps.flatMap((step) => step.commands);
    const replies: (RespValue | undefined)[] = commands.map(() => undefined);
    const received = commands.map(async (_, i) => {
      replies[i] = await connection.reply().catch(() => undefined);
    });
    const bytes = Buffer.concat(commands.map((args) => encodeCommand(args)));
    const cut = this.#random.int(bytes.length);
    for (const part of [bytes.subarray(0, cut), bytes.subarray(cut)]) {
      await connection.send(part).catch(() => undefined);
      await wait(this.#random.int(PAUSE_MS_MAX));
    }
    const fail = (problem: string, end: number): Error => {
      const lines = commands
        .slice(0, end)
        .map((args, i) => `${args.join(' ')} -> ${format(replies[i])}`);
      return new Error(
        [`client ${this.#id} of ${this.#address}: ${problem}`, ...lines].join('\n  '),
      );
    };
    let end = 0;
    for (const step of steps) {
      const start = end;
      end += step.commands.length;
      const exchange = async (): Promise<unknown> => {
        // Only now, because an earlier command could flush the element.
        for (const args of step.wakeUp ?? []) await waker.command(...args).catch(() => undefined);
        return Promise.all(received.slice(start, end));
      };
      const problem = await within('a reply', exchange(), TIMEOUT_MS).then(
        () => step.check(replies[end - 1]),
        String,
      );
      if (problem !== null) throw fail(problem, end);
    }
    for (const each of [connection, waker]) each.forgetReceived();
    if (replies.includes(undefined)) return false;
    this.pipelineCount++;
    return true;
  }
}

function format(reply: RespValue | undefined): string {
  if (reply?.type === 'array') return `[${reply.items.map(format).join(', ')}]`;
  return reply !== undefined && 'value' in reply
    ? String(reply.value)
    : (reply?.type ?? 'no reply');
}
