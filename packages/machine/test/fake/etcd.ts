// etcd as one store, with its rules for quorum, membership, leases and client certificates.
import assert from 'node:assert/strict';
import { parseEnv } from 'node:util';

import { getPeerUrl } from '../../src/config-files.ts';
import { PATHS } from '../../src/layout.ts';
import type { Etcd } from '../../src/system.ts';
import type { FakeMachine } from './machine.ts';
import type { Scheduler } from './scheduler.ts';

interface Member {
  readonly id: string;
  peerUrl: string;
  isLearner: boolean;
  hasStarted: boolean;
}

export class FakeEtcd {
  /** By address. */
  readonly members = new Map<string, Member>();
  readonly #entries = new Map<string, { value: string; lease?: string }>();
  readonly #leases = new Map<string, { ttlSeconds: number; renewedAt: number }>();
  readonly #machines: ReadonlyMap<string, FakeMachine>;
  readonly #scheduler: Scheduler;
  #lastId = 0;

  constructor(machines: ReadonlyMap<string, FakeMachine>, scheduler: Scheduler) {
    this.#machines = machines;
    this.#scheduler = scheduler;
  }

  get voters(): string[] {
    return [...this.members].flatMap(([address, { isLearner }]) => (isLearner ? [] : address));
  }

  get(key: string): string | undefined {
    const { value, lease } = this.#entries.get(key) ?? {};
    return lease === undefined || this.#isAlive(lease) ? value : undefined;
  }

  put(key: string, value: string): void {
    this.#entries.set(key, { value });
  }

  /** Checks whether a machine's member can serve requests that need a quorum. */
  isAvailable(address: string): boolean {
    const running = this.voters.filter((each) => this.#machines.get(each)?.services.has('etcd'));
    return running.includes(address) && 2 * running.length > this.voters.length;
  }

  /** Throws if etcd would fail to start, or would start a second cluster. */
  startMember(machine: FakeMachine): void {
    if (machine.exists(PATHS.etcdData)) return;
    const { address, files } = machine;
    const env: NodeJS.Dict<string> = { ...parseEnv(files.get(`${PATHS.config}/etcd.conf`)!) };
    if (env['ETCD_INITIAL_CLUSTER_STATE'] === 'new') {
      assert.equal(this.members.size, 0, `${address} bootstraps a second etcd cluster`);
      this.#add(address).isLearner = false;
    }
    const peers = env['ETCD_INITIAL_CLUSTER']!.split(',').map((each) => each.split('=')[0]);
    assert.deepEqual(new Set(peers), new Set(this.members.keys()), 'member count is unequal');
    const member = this.members.get(address)!;
    assert.ok(!member.hasStarted, `member ${address} has lost its log`);
    member.hasStarted = true;
    machine.write(`${PATHS.etcdData}/wal`, '');
  }

  /** The member keeps its peer URL. It still takes part, because it connects to the others. */
  move(from: string, to: string): void {
    const member = this.members.get(from);
    if (this.members.delete(from)) this.members.set(to, member!);
  }

  forceNewCluster(address: string): void {
    for (const each of this.members.keys()) if (each !== address) this.members.delete(each);
  }

  /** @param beforeRequest Gets a description if the request changes something. It throws to fail the request. */
  connect(
    client: Pick<FakeMachine, 'trusts'>,
    endpoints: readonly string[],
    beforeRequest: (change?: string) => void,
  ): Etcd {
    const hosts = endpoints.map((url) => new URL(url).hostname);
    const call = async <T>(change: string | undefined, action: () => T, needsQuorum = true) => {
      beforeRequest(change);
      const isUsable = (host: string): boolean =>
        this.#acceptsClient(host, client) && (!needsQuorum || this.isAvailable(host));
      if (!hosts.some(isUsable)) throw new Error('no response from any etcd endpoint');
      return action();
    };
    const findAddress = (id: string): string =>
      [...this.members].find(([, member]) => member.id === id)?.[0] ??
      assert.fail('etcdserver: member not found');
    return {
      close: async () => undefined,
      getStatus: () => call(undefined, () => ({ memberId: '', leaderId: null }), false),
      listMembers: () => call(undefined, () => this.#list(), false),
      getPrefix: (prefix) =>
        call(undefined, () => {
          const keys = [...this.#entries.keys()].filter((key) => key.startsWith(prefix));
          const entries = keys.map((key) => [key, this.get(key)] as const);
          return new Map(
            entries.filter((entry): entry is [string, string] => entry[1] !== undefined),
          );
        }),
      put: (key, value) => call(`put ${key}`, () => this.put(key, value)),
      delete: (key) => call(`delete ${key}`, () => void this.#entries.delete(key)),
      claim: (key, value, lease) =>
        call(`claim ${key}`, () => {
          if ((this.get(key) ?? value) === value) this.#entries.set(key, { value, lease });
          return this.get(key)!;
        }),
      grantLease: (ttlSeconds) =>
        call(undefined, () => {
          const id = String(++this.#lastId);
          this.#leases.set(id, { ttlSeconds, renewedAt: this.#scheduler.nowMs });
          return id;
        }),
      keepAlive: (id) =>
        call(undefined, () => {
          if (!this.#isAlive(id)) return 0;
          const lease = this.#leases.get(id)!;
          lease.renewedAt = this.#scheduler.nowMs;
          return lease.ttlSeconds;
        }),
      revokeLease: (id) => call('revoke a lease', () => void this.#leases.delete(id)),
      addLearner: (peerUrl) =>
        call('add a learner', () => {
          assert.equal(this.voters.length, this.members.size, 'etcdserver: too many learners');
          assert.ok(
            this.voters.every((each) => this.isAvailable(each)),
            'etcdserver: unhealthy cluster',
          );
          this.#add(new URL(peerUrl).hostname);
          return this.#list();
        }),
      promoteMember: (id) =>
        call('promote a learner', () => {
          const address = findAddress(id);
          assert.ok(this.#machines.get(address)?.services.has('etcd'), 'etcdserver: not in sync');
          this.members.get(address)!.isLearner = false;
        }),
      updateMember: (id, peerUrl) =>
        call('update a member', () => void (this.members.get(findAddress(id))!.peerUrl = peerUrl)),
      removeMember: (id) =>
        call('remove a member', () => void this.members.delete(findAddress(id))),
    };
  }

  #acceptsClient(host: string, { trusts: { etcdCa: own } }: Pick<FakeMachine, 'trusts'>): boolean {
    const server = this.#machines.get(host)?.services.get('etcd')?.trusts.etcdCa;
    if (server === undefined || !this.members.has(host)) return false;
    return server.accepts.includes(own.uses!) && own.accepts.includes(server.uses!);
  }

  #add(address: string): Member {
    const member = {
      id: String(++this.#lastId),
      peerUrl: getPeerUrl(address),
      isLearner: true,
      hasStarted: false,
    };
    this.members.set(address, member);
    return member;
  }

  #list(): Awaited<ReturnType<Etcd['listMembers']>> {
    return [...this.members].map(([address, { id, peerUrl, isLearner, hasStarted }]) => {
      const name = hasStarted ? address : '';
      return { id, isLearner, name, peerUrls: [peerUrl], clientUrls: [] };
    });
  }

  #isAlive(id: string): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && this.#scheduler.nowMs < lease.renewedAt + 1000 * lease.ttlSeconds;
  }
}
