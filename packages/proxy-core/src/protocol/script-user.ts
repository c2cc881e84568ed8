/** The prefix of the users that proxies create on the servers. An id, a colon and the name of the ACL user follow. */
export const MIRROR_PREFIX = 'undermoon-mirror:';

/** Replaces the name of a mirrored user in a server's text with the name of its ACL user. */
export function hideMirrorName(text: string): string {
  return text.replaceAll(new RegExp(`${MIRROR_PREFIX}[\\w-]+:`, 'g'), '');
}
