import { describe, expect, it } from 'vitest';

import { adaptFixes } from './installation-fixes.ts';
import { getInstructions } from './installation.ts';
import { PROBLEM_KINDS, type ProblemCode } from './problem-codes.ts';

const KUBERNETES = 'kubernetes/shop/cache';
const POD = 'cache-b-1.cache-storage.shop.svc.cluster.local';

/** Commands that a fix for an installation by hand can contain. */
const BY_HAND = [
  'etcdctl member remove <id>',
  'undermoon proxy add <address> --redis <servers>',
  'undermoon proxy remove h:1',
  'undermoon cluster scale demo --shards 3',
  'undermoon cluster config set demo maxmemory <size>',
  'undermoon backup run demo <location>',
  'undermoon upgrade demo',
  'undermoon machine invite',
  'undermoon slowlog demo',
]
  .map((command) => `Run "${command}"`)
  .join('. ');

function getFix(installation: string, code: string, subject = 'h:1', fix = BY_HAND): string {
  const rest = { severity: 'warning', cluster: null, message: '', remediation: null } as const;
  const problem = { ...rest, code: code as ProblemCode, subject, fix };
  return adaptFixes([problem], { installation })[0]?.fix ?? '';
}

describe('the fix of every problem code', () => {
  it.for([
    ['', /^(?:undermoon (?!machine)|etcdctl)/],
    ['up', /^(?:undermoon (?!machine)|etcdctl)/],
    [
      'machines',
      /^(?:systemctl|journalctl|timedatectl|undermoon (?!upgrade|proxy remove|backup run))/,
    ],
    ['compose', /^docker (?!.* undermoon (?:machine|upgrade|backup run))/],
    [KUBERNETES, /^kubectl -n shop (?!.* undermoon (?:machine|upgrade|proxy add|cluster scale))/],
  ] as const)('has only commands that work in the installation "%s"', ([installation, allowed]) => {
    for (const code of Object.keys(PROBLEM_KINDS)) {
      const fix = getFix(installation, code);
      expect(fix, code).toMatch(/^[A-Z].*[^.]$/);
      expect(fix, code).not.toContain('undefined');
      const quoted = fix.split('"').filter((_, index) => index % 2 === 1);
      for (const command of quoted.filter((text) => !text.startsWith('appendonly')))
        expect(command, code).toMatch(allowed);
    }
  });
});

it('tells a machine user where to run what, and how to replace the machine', () => {
  const fix = getFix('machines', 'ETCD_MEMBER_DOWN', '10.0.0.2');
  expect(fix).toContain('"systemctl start undermoon-etcd" on 10.0.0.2');
  expect(fix).toContain('"undermoon machine remove 10.0.0.2"');
  expect(getFix('machines', 'BROKER_DOWN', 'https://10.0.0.2:7799')).toContain(
    '"journalctl -e -u undermoon-broker" on 10.0.0.2',
  );
});

it('names the unit, service or container of a Redis server', () => {
  const log = (installation: string, address: string): string =>
    getInstructions({ installation }).log('redis', address);
  expect(log('machines', '10.0.0.2:7002')).toContain('-u undermoon-redis@7002" on 10.0.0.2');
  expect(log('compose', 'redis-b:6380')).toContain('logs --tail 100 redis-b"');
  expect(log(KUBERNETES, `${POD}:7002`)).toContain('logs --tail 100 cache-b-1 -c redis-2"');
  expect(log('kubernetes/a;reboot/b', `${POD}:7002`)).toBe('');
});

it('points to the operator if nothing else is left of a fix', () => {
  const fix = getFix(KUBERNETES, 'PROXY_FAILED', POD, 'Run "undermoon proxy add h:1"');
  expect(fix).toContain('"kubectl -n shop describe undermoon cache"');
});

it('spells a setting as the file that holds it needs it', () => {
  expect(getFix('machines', 'CLIENTS_HIGH')).toMatch(
    /UNDERMOON_CLIENTS_MAX in \S+proxy.local.conf and restart it/,
  );
  expect(getFix('compose', 'CLIENTS_HIGH')).toContain('UNDERMOON_CLIENTS_MAX in compose.yaml');
  expect(getFix(KUBERNETES, 'CLIENTS_HIGH')).toContain('clients_max in spec.settings.proxy');
});
