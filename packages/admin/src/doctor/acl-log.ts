import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText } from '@undermoon/resp';

import { withProbe, type NodeAccess } from '../node-probe.ts';

/** Replicas and proxies try again every second, which renews their entries in the log. */
const AGE_SECONDS_MAX = 10;

/** An entry of ACL LOG. `reason` says what `object` is, such as `command` or `channel`. */
export interface Denial {
  readonly user: string;
  readonly reason: string;
  readonly object: string;
}

/** Returns what a server has just denied, newest first, or nothing if it cannot be queried. */
export async function fetchDenials(server: NodeAddress, access: NodeAccess): Promise<Denial[]> {
  const log = await withProbe(server, access, (probe) => probe.query('ACL', 'LOG', '128'));
  return (log.ok ? getReplyItems(log.value) : []).flatMap((entry) => {
    const texts = getReplyItems(entry).map((item) => getReplyText(item) ?? '');
    const read = (name: string): string =>
      texts[texts.findIndex((text, index) => index % 2 === 0 && text === name) + 1] ?? '';
    const isRecent = Number(read('age-seconds')) <= AGE_SECONDS_MAX;
    return isRecent
      ? { user: read('username'), reason: read('reason'), object: read('object') }
      : [];
  });
}
