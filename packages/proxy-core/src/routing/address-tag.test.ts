import assert from 'node:assert';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { addTag, getTag, removeTag } from './address-tag.ts';

test.each(['redis:1', '10.0.0.1:6379', '[::1]:6379', '[fe80::1%eth0]:6379'])(
  'tags and restores %s',
  (text) => {
    const address = parseNodeAddress(text);
    assert(address !== null);
    expect(getTag(address)).toBeUndefined();
    expect(getTag(addTag(address, 'replica'))).toBe('replica');
    expect(removeTag(addTag(address, 12))).toBe(text);
  },
);
