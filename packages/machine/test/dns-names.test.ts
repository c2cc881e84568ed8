import { expect, it } from 'vitest';

import { initMachine, listMachines, readdressMachine, setDnsNames } from '../src/index.ts';
import { PATHS, syncMachine, upgradeMachine } from '../src/index.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createFirstMachine, type Operation } from './fake/site.ts';
import { CPU_BOUND, expectRotated, rotate } from './scenarios.ts';

const set =
  (dnsNames: string[], dryRun = false): Operation<void> =>
  (options) =>
    setDnsNames({ ...options, dnsNames, dryRun });

function expectNames(machine: FakeMachine, names: string[], when: 'initial' | 'trusts'): void {
  const { ca, etcdCa } = machine.services.get('proxy')![when];
  const own = `IP Address:${machine.address}`;
  expect(ca!.altNames).toBe([own, ...names.map((name) => `DNS:${name}`)].join(', '));
  expect(etcdCa!.altNames).toBe(own);
}

it('gives the names to machines that join, run or were off', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine({ dnsNames: ['a.example'] });
  const [second, third] = [await site.join(token), await site.join(token)];
  for (const machine of [first, second, third]) expectNames(machine, ['a.example'], 'initial');
  for (const machine of [first, second]) await site.run(machine, syncMachine);

  const names = ['b.example', 'c-1.example'];
  site.changes.length = 0;
  await site.run(first, set(names, true));
  expect(site.changes).toEqual([]);
  third.powerOff();
  const change = site.start(first, set(names));
  await site.scheduler.runFor(20_000);
  expect([change.result, first.isLocked]).toEqual([null, false]);
  expect(JSON.stringify(change.events)).toMatch(/waiting","text":"10.0.0.2 should get them within/);
  await site.run(second, syncMachine);
  await expect(site.finish(change)).rejects.toThrow(' on 10.0.0.3 does not respond');
  for (const machine of [first, second]) expectNames(machine, names, 'trusts');
  expect(site.changes.join()).not.toContain('systemctl');
  await site.powerOn(third);
  expectNames(third, names, 'initial');

  // Its token is older than the names, and it is not a control machine.
  const fourth = await site.join(token);
  expectNames(fourth, names, 'initial');
  expect(await site.run(fourth, listMachines)).toMatchObject({ dnsNames: names });

  const clearing = site.start(fourth, set([]));
  await site.scheduler.runFor(13 * 60_000);
  await expect(site.finish(clearing)).rejects.toThrow('timed out: 10.0.0.1, 10.0.0.2, 10.0.0.3');
  await site.run(first, upgradeMachine);
  expectNames(first, [], 'initial');
});

it('keeps the names through a renewal, a change of address and a rotation', CPU_BOUND, async () => {
  const [site, machine] = await createFirstMachine();
  await site.run(machine, set(['a.example']));
  site.changeAddress(machine, '10.0.1.1');
  await site.run(machine, readdressMachine);
  expectNames(machine, ['a.example'], 'initial');
  const old = machine.state!.bundle.credentials;
  await site.run(machine, rotate());
  await expectRotated(site, [machine], old);
  expectNames(machine, ['a.example'], 'initial');
  machine.powerOff();
  await site.scheduler.runFor(100 * 86_400_000);
  const expired = machine.files.get(PATHS.certificate);
  await site.powerOn(machine);
  expect(machine.files.get(PATHS.certificate)).not.toBe(expired);
  expectNames(machine, ['a.example'], 'initial');
});

it('refuses names that could stand for other hosts, and a repeated init with others', async () => {
  const [site, machine] = await createFirstMachine({ dnsNames: ['a.example'] });
  const init =
    (name: string): Operation<void> =>
    (options) =>
      initMachine({ ...options, cluster: 'demo', dnsNames: [name] });
  const invalid = ['*.example', '10.0.0.2', '::1', 'a:6002', 'a,b', 'a.', '-a.b', 'a-', 'A', ''];
  for (const name of [...invalid, 'a'.repeat(64), `${'a.'.repeat(127)}a`])
    for (const operation of [set([name]), init(name)])
      expect(await site.getRefusal(machine, operation)).toContain(`invalid DNS name "${name}"`);
  const many = Array.from({ length: 17 }, (_, index) => `a${index}`);
  expect(await site.getRefusal(machine, set(many))).toContain('too many');
  expect(await site.getRefusal(machine, init('b.example'))).toContain('undermoon machine dns');
  await site.run(machine, init('a.example'));
});
