import { sizeForTier } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { applyRules, compileUser } from '../src/index.ts';
import { createCommand, createRandom, createRules } from './random-input.ts';
import { createRequest } from './request.ts';

const random = createRandom();
const INSERTS = Array.from('() \t\r\n\0"\'\\|~%&+-@#<>!*[\u00A0\u212A\uD800', (text) => text);

function mutate(rule: string): string | Uint8Array {
  if (random.chance(0.7)) return rule;
  const at = random.int(rule.length + 1);
  const text = rule.slice(0, at) + random.pick(INSERTS) + rule.slice(at + random.int(2));
  return random.chance(0.1) ? Buffer.from(text, 'latin1') : text;
}

test(
  `any rules yield a one-line error or a stable definition (ACL_SEED=${random.seed})`,
  { timeout: sizeForTier({ full: 120_000, long: 1_800_000 }) },
  () => {
    const problems: unknown[] = [];
    let accepted = 0;
    for (let i = sizeForTier({ full: 5000, long: 300_000 }); i > 0; i--) {
      const rules = createRules(random).map(mutate);
      const applied = applyRules(null, rules);
      if (!applied.ok) {
        if (/[\r\n]/.test(applied.message)) problems.push(rules);
        continue;
      }
      accepted++;
      // The definition is stored and sent as UTF-8, and parsed again by every process.
      const stored = Buffer.from(applied.value).toString();
      const again = applyRules(stored, []);
      if (!again.ok || again.value !== applied.value) problems.push(rules);
      const { id, bytes, frame } = createRequest(createCommand(random).slice(0, 1 + random.int(8)));
      if (id >= 0) compileUser(stored).check(id, bytes, frame);
    }
    expect(problems).toEqual([]);
    expect(accepted).toBeGreaterThan(1000);
  },
);
