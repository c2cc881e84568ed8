import { expect, test } from 'vitest';
import { parseReading } from './server-sample.ts';

const parse = (...lines: readonly string[]) =>
  parseReading(`${lines.join('\r\n')}\r\n`, 'fallback');

test.each([
  ['redis-0.example', 'redis-0.example:7001'],
  ['fd00::1', '[fd00::1]:7001'],
])('names the master %s as the metadata does', (host, following) => {
  const reading = parse('role:slave', `master_host:${host}`, 'master_port:7001');
  expect(reading).toMatchObject({ following, isLinked: false, isResyncing: false });
});

test('uses only the offset of a server without run ID and replication ID', () => {
  expect(parse('role:master', 'master_repl_offset:7')).toMatchObject({
    runId: 'fallback',
    position: { history: '', offset: 7 },
  });
});

test('has no reading for a master that is loading', () => {
  expect(parse('run_id:a', 'loading:1', 'role:master')).toBeNull();
});
