// The invariant at the top of rotate.ts, checked against files, running services and etcd rather than `listAccepted`.
import assert from 'node:assert/strict';

import { PATHS } from '../../src/layout.ts';
import { derive } from '../../src/seal.ts';
import type { Rotation } from '../../src/state.ts';
import { listCertificates, type Kind, type Trusts } from './credentials.ts';
import type { FakeEtcd } from './etcd.ts';
import type { FakeMachine } from './machine.ts';

export const SECRETS = ['controlPassword', 'redisPassword', 'brokerToken'] as const;
export const AUTHORITIES = ['ca', 'etcdCa'] as const;

export function getProgressKey(address: string): string {
  return `/undermoon-machines/rotation/${address}`;
}

/** A machine enters a phase only when every machine has recorded the previous one. */
export function checkPhaseEntry(
  { address }: FakeMachine,
  { token, phase }: Rotation,
  members: readonly string[],
  etcd: FakeEtcd,
): void {
  for (const other of members) {
    const [proof, recorded] = etcd.get(getProgressKey(other))?.split(' ') ?? [];
    const isGenuine = proof === derive(token, `progress ${other} ${recorded}`).toString('hex');
    assert.ok(
      isGenuine && Number(recorded) >= phase - 1,
      `${address} entered phase ${phase} before ${other} recorded phase ${phase - 1}`,
    );
  }
}

/** All members accept each other, and none has a new password while any trusts an old CA. */
export function checkTrust(members: readonly FakeMachine[]): void {
  const parties = members.flatMap(({ address, files, trusts, services }): [string, Trusts][] => {
    // The last file that a machine writes when it joins.
    if (!files.has(PATHS.etcdCertificate)) return [];
    const running = [...services].map(([name, service]): [string, Trusts] => [
      `${name} on ${address}`,
      service.trusts,
    ]);
    return [[`the files on ${address}`, trusts], ...running];
  });
  for (const kind of [...AUTHORITIES, ...SECRETS]) {
    const users = new Map(parties.map(([name, trusts]) => [trusts[kind]?.uses, name]));
    for (const [used, user] of users) {
      const peer = parties.find(
        ([, { [kind]: own }]) => used && own?.accepts.includes(used) === false,
      );
      if (peer) assert.fail(`${peer[0]} would reject the ${kind} of ${user}`);
    }
  }
  const state = members.find((each) => each.state?.rotation)?.state;
  if (!state) return;
  const findHolder = (kind: Kind, value: string): string | undefined =>
    parties.find(([, trusts]) => trusts[kind]?.accepts.includes(value))?.[0];
  const early = SECRETS.map((kind) => findHolder(kind, state.rotation!.next[kind])).find(Boolean);
  const late = AUTHORITIES.map((kind) =>
    findHolder(kind, listCertificates(state.bundle.credentials[kind].cert)[0]!.subject),
  ).find(Boolean);
  if (early && late) assert.fail(`new passwords in ${early}, while ${late} trusts an old CA`);
}
