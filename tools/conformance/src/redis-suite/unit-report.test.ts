import { expect, it } from 'vitest';
import { countShared, findMissing, readReport } from './unit-report.ts';

const AT_REDIS = `Starting test server at port 21079
[ready]: 4711
Testing unit/type/list
[ok]: LPOS basic usage (3 ms)
[ok]: LPOS basic usage (4 ms)
[ok]: RPOPLPUSH (1 ms)
[ignore]: DEBUG: Not supported on external server
[1/1 done]: unit/type/list (2 seconds)

                   The End
`;

const AT_PORT = `[ok]: LPOS basic usage (3 ms)
[err]: LPOS basic usage in tests/unit/type/list.tcl
Expected '1' to be equal to '2'
while executing
"assert_equal 1 2"
[err]: MULTI in tests/unit/type/list.tcl
ERR no
[TIMEOUT]: clients state report follows.
sock5614 => (IN PROGRESS) RPOPLPUSH

                   The End

*** [err]: MULTI in tests/unit/type/list.tcl
ERR no
`;

it('counts tests by name and lists those that only Redis passes', () => {
  const atRedis = readReport(AT_REDIS);
  const atPort = readReport(AT_PORT);
  expect(Object.fromEntries(atRedis.passed)).toEqual({ 'LPOS basic usage': 2, RPOPLPUSH: 1 });
  expect([atRedis.stalledAt, atPort.stalledAt]).toEqual([null, 'RPOPLPUSH']);
  expect(atPort.failed).toHaveLength(2);
  expect(countShared(atRedis, atPort)).toBe(1);
  const [first, second] = findMissing(atRedis, atPort);
  expect(first?.test).toBe('LPOS basic usage');
  expect(first?.why).toMatch(/^in .*\nExpected '1'[^]*2"$/);
  expect(second).toEqual({ test: 'RPOPLPUSH', why: 'did not finish or was not run' });
});

it('identifies the test that left a script running', () => {
  const report = readReport(`[err]: ACL in tests/unit/scripting.tcl
ERR no
[err]: FUNCTION - test function kill in tests/unit/functions.tcl
Expected 'PONG' to match 'BUSY*'
[exception]: Executing test client: BUSY Redis is busy running a script.
`);
  expect(report.stalledAt).toBe('FUNCTION - test function kill');
});

it('identifies the test that left the server out of memory', () => {
  const refusal = "OOM command not allowed when used memory > 'maxmemory'.";
  const report = readReport(`[err]: EXEC with reads in tests/unit/multi.tcl
EXECABORT Transaction discarded because of: ${refusal}
[err]: Blocking commands in tests/unit/multi.tcl
${refusal}
`);
  expect(report.stalledAt).toBe('EXEC with reads');
});
