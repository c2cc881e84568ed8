import type { Scenario } from './scenario.ts';
import { powerLoss, switchAway } from './scenarios/both-hosts.ts';
import { cutOffOwner, linkDown, oneWayCut } from './scenarios/cut-links.ts';
import { busyMachine, emptyMaster, hostLost, neverRead } from './scenarios/one-host.ts';
import { brokerRestored } from './scenarios/stale-roles.ts';
import { noSpare, rebootedHost, staleReport } from './scenarios/second-failure.ts';
import { whileSlotsMove } from './scenarios/while-slots-move.ts';
import { copyInterrupted, formerLife } from './scenarios/unfinished-sync.ts';

export const SCENARIOS: readonly Scenario[] = [
  hostLost,
  switchAway,
  powerLoss,
  copyInterrupted,
  formerLife,
  brokerRestored,
  cutOffOwner,
  linkDown,
  rebootedHost,
  noSpare,
  staleReport,
  emptyMaster,
  neverRead,
  busyMachine,
  oneWayCut,
  whileSlotsMove,
];
