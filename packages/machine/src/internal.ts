// For undermoon's own packages. These exports can change in any release.
export { runRebootStep } from './reboot.ts';
