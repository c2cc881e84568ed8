import { MGET } from './group-forms.ts';
import type { Family } from './groups.ts';
import { READ_LISTS } from './queue-forms.ts';

export const VALUES: Family = { name: 'values', read: MGET };
export const EXPIRING: Family = { name: 'expiring', read: MGET };
export const QUEUE: Family = { name: 'queue', read: READ_LISTS };
export const DATABASE: Family = { name: 'database', read: MGET, isAlone: true };
export const CACHE: Family = { name: 'cache', read: MGET, mayEvict: true };
