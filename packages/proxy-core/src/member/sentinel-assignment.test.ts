import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import {
  advanceAssignment,
  type Assignment,
  chooseAssignment,
  encodeAssignment,
  NO_ASSIGNMENT,
  parseAssignment,
  reassignGroups,
} from './sentinel-assignment.ts';

const at = (host: string): NodeAddress => parseNodeAddress(`${host}:1`)!;

/** Each step has the letters of the proxies with slots, capitals for those on standby, and a "+" while slots migrate. */
function replay(...steps: string[]): Assignment {
  return steps.reduce((before, step, i) => {
    const owners = new Set(step.match(/[a-z]/g)?.map(at));
    const standbys = new Set(step.match(/[A-Z]/g)?.map((host) => at(host.toLowerCase())));
    return advanceAssignment(before, {
      epoch: i + 1,
      owners,
      standbys,
      isMigrating: step.endsWith('+'),
    });
  }, NO_ASSIGNMENT);
}

const countGroups = ({ groups }: Assignment, hosts: string): number[] =>
  hosts.split('').map((host) => groups.filter((proxy) => proxy === at(host)).length);

it('moves only the groups of a lost proxy, and none when it returns or is replaced', () => {
  const [before, after] = [replay('abc'), replay('abc', 'ab')];
  expect(new Set(before.groups.filter((proxy, i) => proxy !== after.groups[i]))).toEqual(
    new Set(['c:1']),
  );
  expect(countGroups(after, 'ab')).toEqual([128, 128]);
  for (const owners of ['abc', 'abd'])
    expect(replay('abc', 'ab', owners).groups).toEqual(after.groups);
});

it('leaves the groups on a proxy that gives its only master back, until it fails', () => {
  expect(countGroups(replay('aB', 'b', 'Ab', 'aB', 'aB'), 'ab')).toEqual([0, 256]);
  expect(countGroups(replay('aB', 'b', 'aB', 'a', 'aB'), 'ab')).toEqual([256, 0]);
});

it('gives a returned proxy the groups of the next one that is lost', () => {
  expect(countGroups(replay('abc', 'ab', 'abc', 'bc'), 'bc')).toEqual([128, 128]);
});

it('confirms the answers that were given before the failover', () => {
  const { groups, owners } = replay('abc');
  const early = reassignGroups(
    groups,
    owners.filter((proxy) => proxy !== at('c')),
  );
  expect(replay('abc', 'abd').groups).toEqual(early);
});

it('spreads the groups once after scaling', () => {
  expect(countGroups(replay('ab', 'abcd'), 'abcd')).toEqual([64, 64, 64, 64]);
  expect(countGroups(replay('abcd', 'abcd+', 'a', 'a+', 'ab'), 'ab')).toEqual([128, 128]);
  expect(replay('ab', 'abc+', 'abc+', 'abc').groups).toEqual(replay('ab', 'abc+').groups);
});

it('prefers the assignment of a proxy that has seen the failure', () => {
  const informed = parseAssignment(encodeAssignment(replay('abc', 'ab', 'abc')))!;
  expect(informed).toEqual(replay('abc', 'ab', 'abc'));
  for (const other of [replay('', 'ab', 'abc'), replay('abc', '', 'abc')]) {
    expect(chooseAssignment(other, informed)).toBe(informed);
    expect(chooseAssignment(informed, other)).toBe(informed);
  }
  expect(parseAssignment('1,2,3 a:1')).toBeNull();
});
