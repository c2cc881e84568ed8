import type { COMMON_SETTINGS } from './common-settings.ts';
import type { SettingDefinitions, ValuesOf } from './definition.ts';

/** The values of a program's own settings and the common settings. */
export type SettingValues<D extends SettingDefinitions> = ValuesOf<D> &
  ValuesOf<typeof COMMON_SETTINGS>;
