import type { Diagnosis, Margin, Problem } from '@undermoon/admin';
import type { History, Overview } from '@undermoon/console/api-types';
import { findOpenssl, until } from '@undermoon/testkit';
import { expect } from 'vitest';
import { repeat, send } from './clients.ts';
import type { Incident } from './incident.ts';
import type { OnCall } from './on-call.ts';
import { CLUSTER, KEY, type Service, type Site, WAIT } from './site.ts';

/** Failures of etcd, the brokers and the coordinators. */
export const CONTROL_PLANE_INCIDENTS: readonly Incident[] = [
  {
    name: 'etcd-member',
    title: 'one of three etcd members is down',
    async run({ site, onCall }) {
      const member = site.etcd!.members[0]!;
      await member.kill();
      const { fix } = await onCall.findRecorded('ETCD_MEMBER_DOWN', 'm0');
      await expectMargin(onCall, { kind: 'etcd', up: 2, total: 3 });
      expect(fix).toMatch(/^Start etcd/);
      await member.start();
    },
  },
  {
    name: 'no-quorum',
    title: 'a machine fails with a proxy, the leading broker and the quorum of etcd',
    async run({ site, onCall, host }) {
      const members = site.etcd!.members.slice(1);
      await Promise.all(
        [...members, await findLeader(site, onCall), host].map((each) => each.kill()),
      );
      const { message, fix } = await onCall.find('SLOTS_DOWN', CLUSTER);
      const foundAt = Date.now();
      expect(message).toMatch(/8192|16384/);
      expect((await onCall.view<Overview>('overview')).proxies.healthy).toBeLessThan(4);
      await expectPromptStatus(site, 'on-call');
      expect(fix).toMatch(/^Restore the broker and its storage/);
      const fixedAt = Date.now();
      await Promise.all(members.map((member) => member.start()));
      await expectOutage(site, onCall, fixedAt - foundAt);
      // Only a broker that saw the problem records its start and end, so the restarted one must not win the election.
      await Promise.all(site.brokers.map((broker) => broker.start()));
    },
  },
  {
    name: 'no-broker',
    title: 'a host fails while every broker is down',
    async run({ site, onCall, host }) {
      await Promise.all([...site.brokers, host].map((each) => each.kill()));
      // There is no console now, and the proxies accept no token.
      const isDown = async () =>
        /slots are down/.test((await site.runCli(['status', '--json'], 'admin')).stdout);
      await until('the proxies report the outage', isDown, WAIT);
      const foundAt = Date.now();
      const problems = await expectPromptStatus(site, 'admin');
      expect(problems.map(({ fix }) => fix).join()).toContain('Start a broker');
      const fixedAt = Date.now();
      await Promise.all(site.brokers.map((broker) => broker.start()));
      await expectOutage(site, onCall, fixedAt - foundAt);
    },
  },
  {
    name: 'control-plane',
    title: 'the leading broker and two of three coordinators are down',
    async run({ site, onCall }) {
      const broker = await findLeader(site, onCall);
      const [restarted, retired] = site.coordinators as [Service, Service];
      await Promise.all([broker, restarted, retired].map((service) => service.kill()));
      const problems = [
        await onCall.findRecorded('BROKER_DOWN', broker.address),
        await onCall.findRecorded('COORDINATOR_DOWN', restarted.address),
        await onCall.findRecorded('COORDINATOR_DOWN', retired.address),
      ];
      await expectMargin(onCall, { kind: 'coordinator', up: 1, total: 3 });
      for (const { fix } of problems) expect(fix).toMatch(/^Start undermoon-(broker|coordinator)/);
      await Promise.all([broker.start(), restarted.start()]);
      await onCall.runFix(problems[2]!, 'undermoon forget', 'admin');
      await onCall.expectResolved();
      await retired.start();
    },
  },
  {
    name: 'charts',
    title: 'the charts survive a leader change, and a restart of all brokers',
    async run({ site, onCall }) {
      await using _load = repeat(100, () => send(site, 'GET', KEY));
      const listTimes = async () => {
        const { times, total } = await onCall.view<History>(`clusters/${CLUSTER}/history`);
        return times.filter((_, index) => Boolean(total.opsPerSecond[index]));
      };
      const startedAt = Date.now();
      // The last few seconds may not have been saved.
      const hasHistory = async () => (await listTimes()).some((time) => time > startedAt + 15_000);
      await until('the chart shows the load', hasHistory, WAIT);
      for (const brokers of [[await findLeader(site, onCall)], site.brokers]) {
        await Promise.all(brokers.map((broker) => broker.kill()));
        await Promise.all(brokers.map((broker) => broker.start()));
        const isKept = async () =>
          (await listTimes()).some((time) => time > startedAt && time < startedAt + 15_000);
        await expect.poll(isKept, { interval: 500 }).toBe(true);
      }
      await onCall.capture('Traffic');
    },
  },
  {
    name: 'open-etcd',
    title: 'etcd has no password or TLS, which only doctor reports',
    isSkipped: findOpenssl() === null,
    async run({ site, onCall }) {
      const findFinding = async () => {
        const [diagnosis] = await onCall.query<Diagnosis>('doctor');
        const findings = diagnosis!.checks.flatMap(({ problems }) => problems);
        return findings.find(({ code }) => code === 'ETCD_UNPROTECTED');
      };
      const fix = (await findFinding())?.fix ?? '';
      expect(fix).toMatch(/^Start etcd with TLS and --client-cert-auth/);
      const { caFile, certFile, keyFile } = await site.issueCertificate();
      const { members } = site.etcd!;
      await Promise.all([...site.brokers, ...members].map((each) => each.kill()));
      const tls = { caFile, certFile, keyFile, asksClients: true };
      await Promise.all(members.map((member) => member.start({ tls })));
      const settings = {
        etcd_tls: true,
        etcd_ca_file: caFile,
        etcd_cert_file: certFile,
        etcd_key_file: keyFile,
      };
      expect(fix.match(/etcd_\w+/g)).toEqual(Object.keys(settings));
      for (const broker of site.brokers) Object.assign(broker.settings, settings);
      await Promise.all(site.brokers.map((broker) => broker.start()));
      await onCall.waitUntilQuiet();
      expect(await findFinding()).toBeUndefined();
    },
  },
];

function findLeader({ brokers }: Site, onCall: OnCall): Promise<Service> {
  const probe = async () => {
    const [status] = await onCall.query<{
      broker: { running: { address: string; isLeader: boolean }[] };
    }>('status');
    const leader = status?.broker.running.find(({ isLeader }) => isLeader);
    return brokers.find(({ address }) => leader?.address.endsWith(address));
  };
  return until('a broker leads', probe, WAIT);
}

async function expectMargin(onCall: OnCall, component: object): Promise<void> {
  const [status] = await onCall.query<{ margin: Margin }>('status');
  expect(status?.margin.components).toContainEqual(expect.objectContaining(component));
  expect((await onCall.view<Overview>('overview')).margin?.summary).toBe(status?.margin.summary);
}

/** Expects `status` to report the slots that are down within three seconds, without a working broker. */
async function expectPromptStatus(site: Site, caller: 'on-call' | 'admin'): Promise<Problem[]> {
  const startedAt = performance.now();
  const { code, stdout, stderr } = await site.runCli(['status', '--json'], caller);
  const elapsedMs = Math.round(performance.now() - startedAt);
  console.info(`status took ${elapsedMs} ms`);
  expect.soft(elapsedMs, 'duration of status').toBeLessThan(3000);
  expect(code, stderr).toBe(3);
  const { problems } = JSON.parse(stdout) as { problems: Problem[] };
  expect(problems.map((problem) => problem.code)).toEqual(
    expect.arrayContaining(['SLOTS_DOWN', 'BROKER_UNREACHABLE']),
  );
  return problems;
}

/** Expects that the slots are served again, and that the timeline has the whole outage and not just the failover. */
async function expectOutage(site: Site, onCall: OnCall, durationMsMin: number): Promise<void> {
  await send(site, 'SET', KEY, 'served');
  await onCall.findEvent('failover');
  expect((await onCall.findEvent('outage')).problem?.durationMs).toBeGreaterThan(durationMsMin);
  await onCall.capture('Timeline');
}
