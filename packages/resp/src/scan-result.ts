/** Scan result: the input is valid so far, but the frame continues past the end of the buffer. */
export const INCOMPLETE = -1;

/** Scan result: the input is not a valid frame, regardless of what follows. */
export const MALFORMED = -2;
