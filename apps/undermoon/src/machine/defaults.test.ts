import { expect, it } from 'vitest';

import { selectDefaults } from './defaults.ts';

const BROKER = { UNDERMOON_BROKER: '10.0.0.1:7799,10.0.0.2:7799' };
const DEFAULTS = { ...BROKER, UNDERMOON_BROKER_TOKEN_FILE: '/token', AWS_ACCESS_KEY_ID: 'id' };

it.each(['', '10.0.0.2:7799', 'https://10.0.0.1:7799/'])('applies to the broker "%s"', (broker) => {
  expect(selectDefaults(DEFAULTS, {}, broker)).toEqual(DEFAULTS);
});

it.each(['10.0.0.9:7799', 'http://10.0.0.1:7799', '10.0.0.1:7799,other:7799'])(
  'gives no secret to %s',
  (broker) => {
    expect(selectDefaults(DEFAULTS, {}, broker)).toEqual({});
  },
);

it("prefers the user's own credentials", () => {
  const env = { UNDERMOON_BROKER_TOKEN: 'own', AWS_PROFILE: 'own' };
  expect(selectDefaults(DEFAULTS, env, '')).toEqual(BROKER);
});
