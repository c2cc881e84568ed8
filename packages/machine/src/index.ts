/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { withArchive } from './archive.ts';
export type { ArchiveOptions } from './archive.ts';
export { recoverMachine } from './control-plane.ts';
export type { ConfirmOptions } from './control-plane.ts';
export { setDnsNames } from './dns-names.ts';
export type { DnsNameOptions } from './dns-names.ts';
export { MachineError } from './errors.ts';
export type { MachineErrorCode } from './errors.ts';
export type { MachineEvent, MachineOptions } from './host.ts';
export { initMachine, inviteMachine, joinMachine } from './join.ts';
export type { InitOptions, Invitation, InviteOptions, JoinOptions, SizeOptions } from './join.ts';
export { PATHS, PORTS } from './layout.ts';
export { listMachines } from './list.ts';
export type { ListOptions, MachineCluster, MachineInfo, MachineList } from './list.ts';
export { readdressMachine } from './readdress.ts';
export type { ReaddressOptions } from './readdress.ts';
export { removeMachine, resetMachine } from './remove.ts';
export type { RemoveOptions, ResetOptions } from './remove.ts';
export type { ProgramOptions } from './requirements.ts';
export { rotateMachine, runRotation } from './rotate.ts';
export type { PendingRotation, RotateOptions, RotationResult } from './rotate.ts';
export { installBackupService, installStandbyService, syncMachine } from './services.ts';
export type { BackupServiceOptions, StandbyServiceOptions } from './services.ts';
export type { BackupService, StandbyService } from './state.ts';
export { upgradeMachine } from './upgrade.ts';
export type { UpgradeOptions } from './upgrade.ts';
