export { createOperator } from './controller/operator.ts';
export type { Operator } from './controller/operator.ts';
export { buildCrd, buildValuesSchema } from './core/crd.ts';
export type { UndermoonStatus } from './core/plan/status.ts';
export { parseUndermoon, UNDERMOON } from './core/resource.ts';
export type { Undermoon, UndermoonSpec } from './core/resource.ts';
export { buildDesiredObjects } from './core/objects/desired.ts';
export { OPERATOR_METRICS } from './controller/metrics.ts';
