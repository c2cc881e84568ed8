import { KeyPlacement } from '@undermoon/slots';

/** The slots of channels. Prefix rules do not apply, because cluster clients subscribe where they expect a channel. */
export const CHANNELS: KeyPlacement = new KeyPlacement([]);
