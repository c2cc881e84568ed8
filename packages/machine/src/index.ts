export { withArchive, type ArchiveOptions } from './archive.ts';
export { recoverMachine, type ConfirmOptions } from './control-plane.ts';
export { MachineError, type MachineErrorCode } from './errors.ts';
export type { MachineEvent, MachineOptions } from './host.ts';
export { initMachine, inviteMachine, joinMachine } from './join.ts';
export type { InitOptions, Invitation, InviteOptions, JoinOptions, SizeOptions } from './join.ts';
export { PATHS, PORTS } from './layout.ts';
export {
  listMachines,
  type ListOptions,
  type MachineCluster,
  type MachineInfo,
  type MachineList,
} from './list.ts';
export { readdressMachine, type ReaddressOptions } from './readdress.ts';
export { runRebootStep, type RebootOptions } from './reboot.ts';
export { REDIS_WRAPPER } from './redis-wrapper.ts';
export { removeMachine, resetMachine, type RemoveOptions, type ResetOptions } from './remove.ts';
export type { ProgramOptions } from './requirements.ts';
export { rotateMachine, runRotation } from './rotate.ts';
export type { PendingRotation, RotateOptions, RotationResult } from './rotate.ts';
export { installBackupService, syncMachine, type BackupServiceOptions } from './services.ts';
export type { BackupService } from './state.ts';
export { upgradeMachine, type UpgradeOptions } from './upgrade.ts';
