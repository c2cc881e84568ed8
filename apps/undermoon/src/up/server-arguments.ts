import type { ProgramSettings } from '@undermoon/local-cluster';

import { usage } from '../command-line.ts';

/** What the arguments after `--` give to every Redis server. */
export interface ServerArguments {
  readonly settings: ProgramSettings;
  /** The path and the arguments of each module. */
  readonly modules: readonly (readonly string[])[];
}

/** The settings with which the cluster would not work, and what to do instead. */
const RESERVED: readonly (readonly [names: RegExp, advice: string])[] = [
  [/^(?:port|bind|unixsocket)$/, 'Pass --port or --host before "--"'],
  [/^dir$/, 'Pass --dir before "--"'],
  [/^(?:requirepass|(?:master|primary)(?:auth|user)|tls-port)$/, 'Pass --secure before "--"'],
  [/^(?:user|aclfile)$/, 'Create users with "undermoon user set"'],
  [/^(?:replicaof|slaveof|cluster-enabled)$/, 'Pass --shards and --replicas before "--"'],
  [/^(?:daemonize|databases)$/, 'Leave it out'],
];
/** They decide which files a kept server loads. */
const KEPT_FILE_SETTINGS = /^append(?:only|dirname|filename)$/;
/** As in Redis, these add up if they are repeated. Of any other, the last value counts. */
const ADDITIVE: ReadonlySet<string> = new Set(['save', 'client-output-buffer-limit']);

/**
 * Parses arguments in the syntax of redis-server, such as `--loadmodule json.so --maxmemory 100mb`, or with `=`.
 * @throws CommandError USAGE
 */
export function parseServerArguments(args: readonly string[], keepsData: boolean): ServerArguments {
  const directives: [name: string, values: string[]][] = [];
  for (const arg of args) {
    const [, name, value] = /^--([\w.-]+)(?:=(.*))?$/s.exec(arg) ?? [];
    const last = directives.at(-1);
    if (name !== undefined)
      directives.push([name.toLowerCase(), value === undefined ? [] : [value]]);
    else if (last !== undefined) last[1].push(arg);
    else
      throw usage(
        `unexpected argument ${JSON.stringify(arg)}. Settings of the Redis servers follow "--", as in: undermoon up -- --maxmemory 100mb`,
      );
  }
  const settings: Record<string, string> = {};
  const modules: string[][] = [];
  for (const [name, values] of directives) {
    const advice =
      keepsData && KEPT_FILE_SETTINGS.test(name)
        ? 'Leave it out with --keep'
        : RESERVED.find(([names]) => names.test(name))?.[1];
    if (advice !== undefined)
      throw usage(`"up" sets --${name} of the Redis servers itself. ${advice}`);
    if (values.length === 0)
      throw usage(`the Redis setting --${name} requires a value. Options of "up" go before "--"`);
    if (name === 'loadmodule') modules.push(values);
    else if (ADDITIVE.has(name) && Object.hasOwn(settings, name))
      settings[name] = [settings[name], ...values].join(' ');
    else settings[name] = values.join(' ');
  }
  return { settings, modules };
}
