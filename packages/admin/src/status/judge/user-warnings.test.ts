import type { ProxyUserStatus } from '@undermoon/broker-api/client';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { DEMO } from '../../../test/snapshots.ts';
import { findUserWarnings } from './user-warnings.ts';

test.each<[ProxyUserStatus['state'], boolean | null, number, string[]]>([
  ['current', true, 1, []],
  ['unreachable', null, 1, []],
  ['rejecting', null, 0, ['BROKER_LOGIN_FAILED']],
  ['current', false, 1, ['USERS_WITHOUT_CONTROL_PASSWORD']],
  ['unsupported', null, 1, ['USERS_NOT_ENFORCED']],
  ['unsupported', null, 0, []],
  // The proxy still accepts a deleted user.
  ['behind', false, 0, ['USERS_NOT_ENFORCED']],
])(
  'a proxy that is %s, with control password %s and %i users',
  (state, hasControlPassword, userCount, codes) => {
    const proxies = [{ address: parseNodeAddress('10.0.0.1:6001')!, state, hasControlPassword }];
    const warnings = findUserWarnings(DEMO, { version: 2, userCount, proxies });
    expect(warnings.map(({ code }) => code)).toEqual(codes);
  },
);
