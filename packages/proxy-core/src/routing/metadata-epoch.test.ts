import { parseEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { checkMetadata } from './metadata-epoch.ts';

const HERE = '10.0.0.1:7001';

test.each([
  { epoch: 5, current: 4, addresses: [HERE], rejection: null },
  { epoch: 5, current: 5, addresses: [HERE], rejection: 'OLD_EPOCH' },
  { epoch: 4, current: 5, addresses: [HERE], rejection: 'OLD_EPOCH' },
  { epoch: 0, current: 0, addresses: [], rejection: 'OLD_EPOCH' },
  { epoch: 1, current: 0, addresses: [], rejection: null },
  { epoch: 4, current: 5, force: true, addresses: [HERE], rejection: null },
  { epoch: 5, current: 4, addresses: [HERE, '10.0.0.2:7001'], rejection: 'ERR_NOT_MY_META' },
  { epoch: 5, current: 4, addresses: ['10.0.0.11:7001'], rejection: 'ERR_NOT_MY_META' },
  { epoch: 5, current: 4, force: true, addresses: ['redis:7001'], rejection: 'ERR_NOT_MY_META' },
  { epoch: 1, current: 4, addresses: ['redis:7001'], rejection: 'ERR_NOT_MY_META' },
  { epoch: 5, current: 4, to: '10.0.0.1:5299', addresses: ['redis:7001'], rejection: null },
  { epoch: 4, current: 4, to: '10.0.0.1:5299', addresses: ['redis:7001'], rejection: 'OLD_EPOCH' },
  {
    epoch: 5,
    current: 4,
    to: '10.0.0.1:5298',
    addresses: ['redis:7001'],
    rejection: 'ERR_NOT_MY_META',
  },
  { epoch: 5, current: 4, to: '10.0.0.2:5299', addresses: [HERE], rejection: 'ERR_NOT_MY_META' },
  { epoch: 5, current: 4, bootId: 'this', addresses: [HERE], rejection: null },
  { epoch: 5, current: 4, bootId: 'old', force: true, addresses: [], rejection: 'WRONG_BOOT_ID' },
  { epoch: 2, current: 1, announce: '[::1]:5299', addresses: ['[::1]:7001'], rejection: null },
])('%o', ({ epoch, current, force = false, announce, to, bootId, addresses, rejection }) => {
  const localAddresses = addresses.map((address) => parseNodeAddress(address)!);
  const outcome = checkMetadata(
    {
      epoch: parseEpoch(epoch)!,
      force,
      bootId,
      recipient: parseNodeAddress(to) ?? undefined,
      localAddresses,
    },
    {
      epoch: parseEpoch(current)!,
      bootId: 'this',
      announceAddress: parseNodeAddress(announce ?? '10.0.0.1:5299')!,
    },
  );
  expect(outcome).toBe(rejection);
});
