import { parseEpoch } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { isKnownToHalf, evaluateOthers, evaluatePartners, type Witness } from './witness.ts';

const OWN = parseEpoch(5)!;

/** Builds witnesses from epochs or failure markers. */
const say = (...said: readonly (number | 'gone' | 'silent')[]): readonly Witness[] =>
  said.map((word) => (typeof word === 'number' ? { epoch: parseEpoch(word)! } : word));

describe('partners', () => {
  test.each([
    ['has the same metadata', say(5), 'grants'],
    ['has older metadata', say(4), 'grants'],
    ['has newer metadata, by which it may take over', say(6), 'nothing'],
    ['says nothing', say('silent'), 'nothing'],
    ['is dead, but may have taken over before', say('gone'), 'extends'],
    ['was started again and has none', say(0), 'extends'],
    ['is one of two, and the other one is silent', say(5, 'silent'), 'nothing'],
    ['does not exist', say(), 'extends'],
  ])('when the partner %s', (_, witnesses, verdict) => {
    expect(evaluatePartners(witnesses, OWN)).toBe(verdict);
  });
});

describe('the other proxies', () => {
  test.each([
    ['more than half have no newer metadata', say(5, 4, 'silent'), 'grants'],
    ['half of them are not enough', say(5, 'silent'), 'nothing'],
    ['one that has none since it started does not count', say(5, 0, 'gone'), 'nothing'],
    ['there are none', say(), 'nothing'],
  ])('%s', (_, witnesses, verdict) => {
    expect(evaluateOthers(witnesses, OWN)).toBe(verdict);
  });
});

test('the old and the new owner never both reach a quorum', () => {
  const words = [4, 5, 'gone', 'silent'] as const;
  const older = parseEpoch(4)!;
  for (let count = 0; count <= 5; count++) {
    for (let number = 0; number < words.length ** count; number++) {
      const said = Array.from({ length: count }, (_, i) => {
        return words[Math.floor(number / words.length ** i) % words.length]!;
      });
      const goesOn = evaluateOthers(say(...said), older) === 'grants';
      expect(goesOn && isKnownToHalf(say(...said), OWN)).toBe(false);
    }
  }
});
