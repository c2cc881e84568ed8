import { parseSpreadReport, type SpreadReport } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';

import type { Context } from '../context.ts';
import { AdminError } from '../errors.ts';
import { OTHER_CLUSTER, queryProxies } from './query-proxies.ts';

/** The reports of a cluster's proxies. */
export interface SpreadReports {
  readonly reports: readonly SpreadReport[];
  /** Why some proxy has not reported, or `null` if all have. */
  readonly failure: string | null;
}

/** Asks which keys the proxies copy, and which scripts they have seen. That needs the right to see key names. */
export async function fetchSpreadReports(
  context: Context,
  cluster: string,
): Promise<SpreadReports> {
  try {
    const { values, failures } = await queryProxies(context, cluster, {
      command: ['UMCTL', 'KEYSTATS', 'SPREAD'],
      durationMs: 0,
      parse: (reply) => {
        const report = parseSpreadReport(getReplyText(reply) ?? '');
        return !report.ok || report.value.cluster === cluster ? report : OTHER_CLUSTER;
      },
    });
    const [first] = failures;
    return { reports: values, failure: first ? `${first.proxy}: ${first.reason}` : null };
  } catch (error) {
    if (!(error instanceof AdminError) || error.code !== 'REFUSED') throw error;
    return { reports: [], failure: error.message };
  }
}
