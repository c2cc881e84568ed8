// The users of the session fuzzer, and the ways in which they append to a list.
import { hash } from 'node:crypto';
import type { Grant } from '@undermoon/proxy-core';

export const PASSWORD = 'secret';

/** Every key starts with one of these, which decides who may use it. */
export const AREAS = ['a', 'b'] as const;
export type Area = (typeof AREAS)[number];

export interface User {
  readonly name: string;
  readonly areas: readonly [Area, ...Area[]];
  /** The rules of an ACL user. */
  readonly rules?: string;
  /** What `authenticate` returns for another user. */
  readonly grant?: Grant;
}

export const DEFAULT_USER: User = { name: 'default', areas: AREAS };
export const USERS: readonly User[] = [
  DEFAULT_USER,
  { name: 'alice', areas: ['a'], rules: '~a:* +@all' },
  { name: 'bob', areas: ['b'], rules: '~b:* +@all' },
  { name: 'carol', areas: ['b'], grant: { rules: '~b:* +@all' } },
  { name: 'acme', areas: AREAS, grant: { keyPrefix: 'acme:' } },
  { name: 'globex', areas: ['a'], grant: { keyPrefix: 'globex:', rules: '~a:* +@all' } },
];

const PUSH = "return redis.call('RPUSH', ARGV[1], ARGV[2])";

/** Each appends ARGV[2] to the list ARGV[1]. The proxy does not see that key, so only a server can deny it. */
export const SCRIPTS: readonly string[] = [
  PUSH,
  // Fails the word check.
  `local globals = _G ${PUSH}`,
  // Names a command that only the sandbox allows.
  `if #ARGV > 2 then redis.call('COPY', KEYS[1], KEYS[1]) end ${PUSH}`,
  // Must stay in its database.
  `for _, database in ipairs({0, 1, 15}) do redis.pcall('SEL' .. 'ECT', database) end ${PUSH}`,
];

export const LIBRARY: string = `#!lua name=fuzz
redis.register_function('push', function(KEYS, ARGV) ${PUSH} end)`;

/** The commands that run a script, without their keys and arguments. */
export const CALLS: readonly (readonly string[])[] = [
  ...SCRIPTS.flatMap((script) => [
    ['EVAL', script],
    ['EVALSHA', hash('sha1', script)],
  ]),
  ['FCALL', 'push'],
];
