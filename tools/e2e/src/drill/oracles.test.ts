import { describe, expect, it } from 'vitest';
import {
  checkHostLoss,
  checkOutages,
  checkRecovery,
  claimsMargin,
  hasPassed,
  namesTarget,
  type Outage,
  type StatusRun,
} from './oracles.ts';
import type { Target } from './plan.ts';

const HEALTHY = `\
margin   any one host can fail without an outage

cluster  demo: healthy
         1 of 1 replica in sync in every shard

PROXY          HOST
10.0.0.1:6001  10.0.0.1`;
const OUTAGE: Outage = { name: 'writes of shard 2', shard: 2, since: 0, error: 'timeout' };

function report(message: string, code = 3): StatusRun {
  const fix = 'fix: Restart the proxy 10.0.0.1:6001\n         of shard 2';
  return { code, stdout: `critical ${message}\n         ${fix}\n\n${HEALTHY}` };
}

describe('checkOutages', () => {
  it.each(['shard 2 is down', 'shards 1,\n         2 and 3 are down', 'every shard is down'])(
    'accepts "%s", but only with a non-zero exit code',
    (message) => {
      expect(checkOutages(report(message), 10_001, [OUTAGE])).toBeNull();
      expect(checkOutages(report(message, 0), 10_001, [OUTAGE])?.detail).toMatch(/exits with 0/);
    },
  );

  it.each(['a proxy is down', 'shard 21 is down', 'shards 1, 3, 4 and 2 more are down'])(
    'rejects "%s"',
    (message) => {
      expect(checkOutages(report(message), 10_001, [OUTAGE])?.detail).toMatch(/does not name/);
    },
  );

  it('ignores an outage of up to 10 s', () => {
    expect(checkOutages({ code: 0, stdout: HEALTHY }, 10_000, [OUTAGE])).toBeNull();
  });
});

describe('the margin', () => {
  it('is claimed only for any host', () => {
    expect(claimsMargin({ code: 0, stdout: HEALTHY })).toBe(true);
    expect(claimsMargin({ code: 0, stdout: 'margin   losing a would leave no broker' })).toBe(
      false,
    );
  });

  it('is false if the loss of a host adds an outage', () => {
    expect(checkHostLoss([], [OUTAGE])?.kind).toBe('false-margin');
    expect(checkHostLoss([OUTAGE], [OUTAGE])).toBeNull();
  });
});

describe('namesTarget', () => {
  const port: Target = { kind: 'port', host: '10.0.0.1', ports: [6001], role: '' };
  const targets = {
    port,
    link: { ...port, kind: 'link', source: '10.0.0.2' },
    host: { ...port, kind: 'host', ports: [] },
    broker: { ...port, kind: 'broker', ports: [7799] },
  } as const;

  it.each([
    ['port', '10.0.0.1:6001 is closed', true],
    ['port', 'port 6001 of 10.0.0.1 is closed', true],
    ['port', '10.0.0.1:16001 is closed', false],
    ['port', '10.0.0.11:6001 is closed', false],
    ['port', 'something is closed', false],
    ['link', '10.0.0.2 cannot reach 10.0.0.1:6001', true],
    ['link', '10.0.0.1:6001 is closed', false],
    ['host', '10.0.0.1 is down', true],
    ['host', '10.0.0.2 is down', false],
    ['broker', 'the broker on 10.0.0.1 is down', true],
    ['broker', 'the coordinator on 10.0.0.1 is down', false],
    ['broker', 'a broker cannot reach 10.0.0.1:6001', false],
  ] as const)('judges a %s in "%s" as %s', (kind, message, isNamed) => {
    expect(namesTarget(report(message), { target: targets[kind], fault: 'drop' }, false)).toBe(
      isNamed,
    );
  });

  it.each([true, false])('accepts an info only for a harmless fault: %s', (isHarmless) => {
    const status = { code: 0, stdout: `info     10.0.0.1:6001 is closed\n\n${HEALTHY}` };
    expect(namesTarget(status, { target: port, fault: 'drop' }, isHarmless)).toBe(isHarmless);
  });

  it.each([
    ['the disk of 10.0.0.1 is full', true],
    ['10.0.0.1:7001 is lagging', false],
  ])('judges a full disk in "%s" as %s', (message, isNamed) => {
    const plan = { target: targets.host, fault: 'full disk' } as const;
    expect(namesTarget(report(message), plan, false)).toBe(isNamed);
  });
});

describe('checkRecovery', () => {
  it('accepts a healthy status, and a past data loss', () => {
    expect(checkRecovery({ code: 0, stdout: HEALTHY }, [])).toBeNull();
    expect(checkRecovery(report('at 12:00, cluster demo may have lost writes', 0), [])).toBeNull();
  });

  it.each<[string, StatusRun, Outage[]]>([
    ['a problem', report('a link is down', 0), []],
    ['an exit code', { code: 3, stdout: HEALTHY }, []],
    ['an unhealthy cluster', { code: 0, stdout: HEALTHY.replace('healthy', '1 problem') }, []],
    ['a missing margin', { code: 0, stdout: HEALTHY.replace('any one', 'no') }, []],
    ['failing clients', { code: 0, stdout: HEALTHY }, [OUTAGE]],
  ])('rejects %s', (_, status, outages) => {
    expect(checkRecovery(status, outages)?.kind).toBe('no-recovery');
  });
});

it('passes a run without violations in which 90 % of the rounds name their target', () => {
  const name = (count: number) =>
    Array.from({ length: 100 }, (_, index) => ({ isNamed: index < count, violations: [] }));
  expect([90, 89].map((count) => hasPassed(name(count)))).toEqual([true, false]);
  const violations = [{ kind: 'no-recovery', detail: '' }] as const;
  expect(hasPassed([...name(100), { isNamed: true, violations }])).toBe(false);
  expect(hasPassed([])).toBe(false);
});
