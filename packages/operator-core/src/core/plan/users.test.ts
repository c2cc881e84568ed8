import assert from 'node:assert/strict';
import { compileUser } from '@undermoon/acl';
import { expect, test } from 'vitest';
import type { Undermoon, UserSpec } from '../resource.ts';
import { planUsers } from './users.ts';

const SECRETS = new Map([['logins', new Map([['app', 'new one\r\nold\n']])]]);
const APP: UserSpec = {
  name: 'app',
  rules: '~app:* +get (~log:* +rpush)',
  passwordSecret: { name: 'logins', key: 'app' },
  maxConnections: 5,
  maxCommandsPerSecond: 0,
};
const OTHER = { name: 'other', rules: 'on', maxConnections: 0, maxCommandsPerSecond: 0 };

const createResource = (users: readonly UserSpec[], recorded: readonly string[]): Undermoon =>
  ({ spec: { users }, status: { users: recorded } }) as unknown as Undermoon;

test('records a user, creates it, and deletes it before forgetting it', () => {
  const first = planUsers(createResource([APP], []), SECRETS, [OTHER]);
  expect(first).toMatchObject({ updates: [], deletions: [], managed: ['app'], isSettled: false });

  const [user] = planUsers(createResource([APP], ['app']), SECRETS, [OTHER]).updates;
  assert(user !== undefined);
  const compiled = compileUser(user.rules);
  const accepted = ['new one', 'old', ''].map((text) => compiled.checkPassword(Buffer.from(text)));
  expect(accepted).toEqual([true, true, false]);
  expect(planUsers(createResource([APP], ['app']), SECRETS, [OTHER, user]).isSettled).toBe(true);

  const removed = createResource([], ['app']);
  expect(planUsers(removed, SECRETS, [OTHER, user])).toMatchObject({
    deletions: ['app'],
    managed: ['app'],
  });
  expect(planUsers(removed, SECRETS, [OTHER])).toMatchObject({ deletions: [], managed: [] });
});

test.each([
  [{ rules: '+nosuchcommand' }, 'nosuchcommand'],
  [{ rules: '+get >hunter2' }, 'use passwordSecret'],
  [{ rules: 'NOPASS' }, 'use passwordSecret'],
  [{ passwordSecret: { name: 'none', key: 'app' } }, 'the Secret none is missing'],
  [{ passwordSecret: { name: 'logins', key: 'none' } }, 'no value for the key none'],
])('leaves a user with %j as it is', (change, problem) => {
  const resource = createResource([{ ...APP, ...change }], ['app']);
  expect(planUsers(resource, SECRETS, [{ ...OTHER, name: 'app' }])).toMatchObject({
    updates: [],
    deletions: [],
    problems: [expect.stringContaining(problem)],
  });
});
