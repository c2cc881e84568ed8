export { COMMON_SETTINGS } from './common-settings.ts';
export type { LogLevelSetting } from './common-settings.ts';
export type {
  AddressSetting,
  BoolSetting,
  EnumSetting,
  IntSetting,
  ListSetting,
  NullOf,
  Program,
  ProgramWithRules,
  SettingDefinition,
  SettingDefinitions,
  SettingRequirement,
  SettingSource,
  SettingValue,
  StringSetting,
  ValueOf,
  ValuesOf,
} from './definition.ts';
export { replaceSettingsTable, settingsTable } from './docs-table.ts';
export type { Environment } from './environment.ts';
export { SettingsError } from './errors.ts';
export type { SettingsErrorCode, SettingsProblem } from './errors.ts';
export type { ProgramAction, RunSwitches } from './flags.ts';
export { buildFullHelp, buildShortHelp } from './help.ts';
export { toOptions, toSettings } from './option-settings.ts';
export type { SettingsOf, SnakeCase } from './option-settings.ts';
export { printConfig } from './print-config.ts';
export { readSettings } from './read-settings.ts';
export type { Settings, SettingsInput, SettingsWarning } from './read-settings.ts';
export type { SettingValues } from './setting-values.ts';
export type { ReadFile } from './toml-file.ts';
export { listTlsRequirements, TLS_SETTINGS, toTlsOptions } from './security-settings.ts';
