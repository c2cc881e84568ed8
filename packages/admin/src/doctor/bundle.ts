import { TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import { getErrorCode, isInstance } from '@undermoon/runtime';

import { runAbortable, type AdminOptions } from '../context.ts';
import { getStatus } from '../status/get-status.ts';
import { getProxyHealth } from '../status/judge/conditions.ts';
import { surveyProxies } from '../status/collect/survey-proxies.ts';
import { diagnose } from './diagnose.ts';

/** Options of `collectBundle`. */
export interface BundleOptions extends AdminOptions {
  /** The `host:port` of proxies to query if the broker gives no status. Default: none. */
  readonly seeds?: readonly string[] | undefined;
}

/** The contents of a bug report. */
export interface Bundle {
  /** Texts by file name. */
  readonly files: Readonly<Record<string, string>>;
  /** The reason for each file or proxy that is missing, such as `BROKER_UNREACHABLE`. */
  readonly missing: Readonly<Record<string, string>>;
}

/** The fields whose strings are kept in observed state. Any other text may quote a key, an ACL rule or a URL. */
const SAFE_FIELDS: ReadonlySet<string> = new Set(
  `address backend bootId brokerVersion cause cluster clusters code condition criticalHosts engine evictionPolicy from health host kind
  limitedBy link master masterAddress metricsAddress mode name node observedRole peer peers proxy replica replicaAddress
  role runId save server severity slots state status subject sync tlsMode to version zone`.split(
    /\s+/,
  ),
);
const OMITTED = '(omitted)';
const URL_CREDENTIALS = /(?<=:\/\/)[^\s"]*@/g;

/**
 * Collects versions, settings, metadata, the timeline and metrics, without secrets or key names. It needs only a token
 * with the role `read`. Whatever cannot be fetched is listed in `missing`.
 */
export function collectBundle(options: BundleOptions): Promise<Bundle> {
  return runAbortable(options, ['seeds'], async ({ broker, signal }) => {
    const { seeds = [], ...admin } = { ...options, broker };
    const files: Record<string, string> = {};
    const missing: Record<string, string> = {};
    const add = async <T>(name: string, request: Promise<T>, format: (value: T) => string) => {
      try {
        const value = await request;
        files[name] = format(value).replaceAll(URL_CREDENTIALS, `${OMITTED}@`);
        return value;
      } catch (error) {
        missing[name] = getErrorCode(error) || 'FAILED';
        return null;
      }
    };
    const [status] = await Promise.all([
      add('status.json', getStatus(admin), formatWithoutTexts),
      add('doctor.json', diagnose(admin), formatWithoutTexts),
      // Available even while the broker's storage is down.
      add('problems.json', broker.call('problems'), formatWithoutTexts),
      // Unlike a dump, the topology has no users, tokens or backup locations.
      add('metadata.json', broker.topology(), formatMetadata),
      add('timeline.json', broker.events({ limit: TIMELINE_EVENTS_MAX }), ({ events }) =>
        formatMetadata(
          events.map((event) => (event.problem ? { ...event, message: OMITTED } : event)),
        ),
      ),
      add('broker-metrics.txt', broker.call('metrics'), String),
    ]);
    const survey = { seeds, credentials: admin.credentials, tls: admin.tls, signal };
    const needsSurvey = status === null && seeds.length > 0;
    const proxies = needsSurvey
      ? await add('proxies.json', surveyProxies(survey), formatWithoutTexts)
      : status?.snapshot.proxies;
    for (const proxy of proxies ?? []) {
      if (proxy.epoch !== null) continue;
      missing[`proxy ${proxy.address}`] = 'health' in proxy ? proxy.health : getProxyHealth(proxy);
    }
    return { files, missing };
  });
}

function formatMetadata(value: unknown): string {
  const toPlain = (_field: string, each: unknown): unknown => {
    if (isInstance(each, Map)) return Object.fromEntries(each);
    return isInstance(each, Set) ? [...each] : each;
  };
  return JSON.stringify(value, toPlain, 2);
}

function formatWithoutTexts(value: unknown): string {
  return JSON.stringify(omitTexts(value, ''), null, 2);
}

function omitTexts(value: unknown, field: string): unknown {
  if (typeof value === 'string') return value === '' || SAFE_FIELDS.has(field) ? value : OMITTED;
  if (Array.isArray(value)) return value.map((item) => omitTexts(item, field));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => [key, omitTexts(each, key)]),
  );
}
