import { expect, it } from 'vitest';
import { updateMembers, type TrackedMember } from './members.ts';

const KINDS = { e: 'etcd', b: 'broker', c: 'coordinator' } as const;

/** `c1` is a coordinator on host 1, `e1!` an etcd member that is down, and `*5` repeats a survey. */
function replay(story: string): string {
  let members: TrackedMember[] = [];
  let now = 0;
  for (const step of story.split(', ')) {
    const [names = '', count] = step.split(' *');
    const survey = names.split(' ').map((text) => ({
      kind: KINDS[text[0] as keyof typeof KINDS],
      name: text.slice(0, 2),
      host: text.charAt(1),
      isUp: !text.endsWith('!'),
    }));
    for (let left = Number(count); left > 0; left--)
      members = updateMembers(members, survey, ++now, 7);
  }
  return members.map(({ name, isUp }) => (isUp ? name : `${name}!`)).join(' ');
}

it.each([
  ['ignores a short absence', 'c1 c2 *5, c1 *3', 'c1 c2'],
  ['keeps members that are down', 'e1 c1 c2 *1, e1! c1 *100', 'e1! c1 c2!'],
  ['notices a return', 'c1 c2 *5, c1 *9, c1 c2 *1', 'c1 c2'],
  ['follows a quick restart under another name', 'c1 *5, c1 c2 *2, c2 *4', 'c2'],
  ['allows for the lease of a replaced broker', 'b1 *9, b1 b2 *6, b2 *4', 'b2'],
  ['lets a newcomer replace only one', 'c1 c2 c3 *5, c1 *9, c1 c4 b4 *9', 'c1 c3! c4 b4'],
  ['does not take an earlier scale-out for a replacement', 'c1 *5, c1 c2 *5, c2 *9', 'c1! c2'],
  ['drops a machine that has left etcd', 'e1 e2 b2 c2 *5, e1 b2 *2, e1 *9', 'e1'],
  ['keeps a broker that outlives the etcd on its host', 'e1 e2 b2 *5, e1 b2 *60, e1 *9', 'e1 b2!'],
])('%s', (_, story, expected) => {
  expect(replay(story)).toBe(expected);
});
