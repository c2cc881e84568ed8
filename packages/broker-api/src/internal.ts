// For undermoon's own packages. These exports can change in any release.
export { isBrokerUnavailable } from './client/broker-list.ts';
export { toBrokerUrl } from './client/connection.ts';
export { isRetryable, pollBroker } from './client/poll.ts';
export { isBrokerErrorCode, isRouteMissing } from './codes.ts';
export { CONSOLE_TIME_HEADER } from './console.ts';
export { AUDIT_TEXT_LENGTH_MAX, auditEntrySchema } from './contract/audit.ts';
export { BACKUP_DAMAGE_MAX } from './contract/backups.ts';
export { controlMembersSchema, MEMBERS_ANNOTATION } from './contract/broker.ts';
export { fitsInMemory, getFreeBytes } from './contract/clusters.ts';
export { parseMassFailure } from './contract/failures.ts';
export { CLOCK_OFFSET_MS_MIN, LINK_SOURCES_MAX } from './contract/links.ts';
export {
  chooseMetaStoreVersion,
  DEFAULT_WEIGHT,
  getMetaStoreVersion,
  META_STORE_VERSIONS,
  redactMetaStore,
} from './contract/meta-store.ts';
export { dryRunResponseSchema } from './contract/migrations.ts';
export { STATUS_COMMANDS } from './contract/proxies.ts';
export { REBALANCE_LIMITS } from './contract/rebalance.ts';
export { includesRole, TOKEN_ROLES } from './contract/route.ts';
export { formatShape } from './contract/shapes.ts';
export {
  getMaster,
  isIdle,
  listIdleProxies,
  PROXY_SERVERS_MAX,
  REPLICAS_MAX,
  SHARD_SERVERS_MAX,
  UNTRACKED_RECORD,
} from './contract/stored-cluster.ts';
export { getProblemKey, TIMELINE_EVENTS_MAX } from './contract/timeline.ts';
export { parseTokenName, TOKEN_NAME_RULE, tokenGrantSchema } from './contract/tokens.ts';
export { CHUNK_PROXY_SERVERS, listIrreplaceableHosts } from './irreplaceable-hosts.ts';
export { getOwner, mayServe } from './proxy-owner.ts';
export { BROKER_ADDRESS_FORMS, parseBrokerAddress } from './payloads/broker-address.ts';
export { errorBodySchema } from './payloads/error-body.ts';
export { parsePayloadText } from './payloads/parse-payload.ts';
export { epochSchema } from './payloads/primitives.ts';
export { API_PREFIX, MASS_FAILURE_HEADER, REPORTER_HEADER, UNREACHABLE_HEADER } from './routes.ts';
export { SWITCHOVERS_MS_MAX } from './contract/route.ts';
