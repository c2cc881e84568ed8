import { KeyPlacement } from '@undermoon/slots';
import { expect, it } from 'vitest';
import { startSlotTransfer } from './slot-transfer.ts';

const server = { address: '127.0.0.1:1' };

it.each<[object, string]>([
  [{ detectSwapDbs: true }, 'did you mean "detectSwapDb"?'],
  [{ limits: { restartMax: 1 } }, 'did you mean "limits.restartsMax"?'],
  [{ source: { ...server, credential: null } }, 'did you mean "source.credentials"?'],
  [{ destination: { address: 'localhost' } }, 'destination.address must be host:port'],
  [{ placement: ['bull:'] }, 'placement must be a KeyPlacement'],
])('rejects the options %j', (options, message) => {
  const valid = { source: server, destination: server, placement: new KeyPlacement([]), slots: [] };
  expect(() => startSlotTransfer({ ...valid, ...options })).toThrow(message);
});
