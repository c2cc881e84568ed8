import { expect, test } from 'vitest';
import { unwrap } from '../test/outcomes.ts';
import { parseProxyJson } from './json/documents.ts';
import { buildSetCluster } from './umctl/build-commands.ts';
import { encodeSetCluster, parseSetCluster } from './umctl/set-cluster.ts';

const USER = { name: 'é', rules: 'on ~"a" +@all', max_connections: 1, max_commands_per_second: 2 };
const DOCUMENT = { cluster_name: 'users', address: 'a:1', epoch: 7, nodes: [], peers: [] };

const parse = (users: unknown) => parseProxyJson({ ...DOCUMENT, users });

test.each([false, true])(
  'users travel from a document through SETCLUSTER (compressed: %s)',
  (compress) => {
    const meta = unwrap(parse({ version: 3, request_ids: ['a'], users: [USER] }));
    const command = unwrap(parseSetCluster(encodeSetCluster(buildSetCluster(meta), { compress })));
    expect(command.users).toEqual({
      version: 3,
      requestIds: ['a'],
      users: [{ name: 'é', rules: USER.rules, maxConnections: 1, maxCommandsPerSecond: 2 }],
    });
  },
);

test('a redacted document cannot become a command', () => {
  expect(() => buildSetCluster(unwrap(parse('redacted')))).toThrow(/redacted/);
});

test('malformed users are an error, never an empty list', () => {
  expect(parse({ version: 1, request_ids: [], users: [USER, USER] }).ok).toBe(false);
  expect(parse({ version: 1, request_ids: [] }).ok).toBe(false);
  for (const section of [['USERS'], ['USERS', '{}'], ['USERS', '"redacted"']]) {
    expect(parseSetCluster(['v2', '7', 'NOFLAG', 'demo', ...section]).ok).toBe(false);
  }
});
