export { createOperator } from './controller/operator.ts';
export type { Operator, OperatorOptions } from './controller/operator.ts';
export { buildCrd, buildValuesSchema } from './core/crd.ts';
export type { Schema } from './core/crd.ts';
export { planSteps, computeSetSizes } from './core/plan/steps.ts';
export type { ReconcileStep } from './core/plan/steps.ts';
export type {
  AvailableNode,
  ObservedClaim,
  ObservedPod,
  ObservedWorkload,
  ObservedState,
} from './core/plan/observed-state.ts';
export { computeStatus } from './core/plan/status.ts';
export type {
  BackupProgress,
  Finding,
  Condition,
  ReconcileActions,
  UndermoonStatus,
  UserReport,
} from './core/plan/status.ts';
export { parseUndermoon, UNDERMOON } from './core/resource.ts';
export type {
  ArchiveSpec,
  BackupSpec,
  ContainerType,
  RestoreSpec,
  Undermoon,
  UndermoonSpec,
  UserSpec,
} from './core/resource.ts';
export type { SetSizes } from './core/shape.ts';
export { buildDesiredObjects } from './core/objects/desired.ts';
export type { BackupPlan, RestoreStage } from './core/objects/desired.ts';
export { OPERATOR_METRICS } from './controller/metrics.ts';
export type { OperatorStats } from './controller/metrics.ts';
