import { expect, it } from 'vitest';

import { loadCommands } from './commands/all-commands.ts';
import { findAdvice, suggestCommands } from './suggest-command.ts';

const NAMES = (await loadCommands()).map(({ name }) => name);

it.each([
  [[], 'scale 4', ['cluster scale']],
  [[], 'restore', ['backup restore', 'metadata restore']],
  [[], 'list clusters', ['cluster list']],
  [[], 'cluster-list', ['cluster list']],
  [[], 'proxies', ['proxy list']],
  [[], 'Stauts', ['status']],
  [[], 'start', ['up', 'local start']],
  [[], 'stop', []],
  [[], 'foo', []],
  [['cluster'], 'failover', ['proxy failover']],
  [['machine'], 'join', ['join']],
  [['user'], 'add bob', ['user set']],
  [['backup'], 'delete', []],
])('after %j, takes "%s" for %j', (group, typed, names) => {
  expect(suggestCommands(NAMES, group, typed.split(' '))).toEqual(names);
});

it.each(['127.0.0.1:6379', 'rediss://cache'])('refers %s to undermoon-proxy', (word) => {
  expect(findAdvice(word)).toContain('undermoon-proxy <host:port>');
});
