import * as z from 'zod';

/** The syntax of broker addresses, for error messages. */
export const BROKER_ADDRESS_FORMS = 'host:port or http[s]://host[:port][/path]';

const ADDRESS =
  /^(https?:\/\/)?(?:\[[\dA-Fa-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?((?:\/[\w.~%@:+=-]+)*)\/?$/;
const LENGTH_MAX = 1024;

/**
 * Parses the address of a broker: `host:port`, which follows the TLS mode, or an `http` or `https` URL. Both may have
 * a path, but no credentials or query.
 * @returns The address without a trailing slash, or `null` if it is malformed.
 */
export function parseBrokerAddress(text: string): string | null {
  const match = text.length > LENGTH_MAX ? null : ADDRESS.exec(text);
  if (match === null) return null;
  const [, scheme, port, path = ''] = match;
  const isPortValid = port === undefined ? scheme !== undefined : Number(port) >= 1;
  const isUrl = URL.canParse(scheme === undefined ? `http://${text}` : text);
  if (!isPortValid || !isUrl || /\/\.\.?(\/|$)/.test(path)) return null;
  return text.replace(/\/$/, '');
}

export const brokerAddressSchema: z.ZodType<string> = z
  .string()
  .refine((text) => parseBrokerAddress(text) !== null, `expected ${BROKER_ADDRESS_FORMS}`)
  .overwrite((text) => text.replace(/\/$/, ''));
