import { encodePayload } from '@undermoon/broker-api';
import { controlMembersSchema, parsePayloadText } from '@undermoon/broker-api/internal';
import { toMember, type MemberStore } from '../meta-storage.ts';
import type { EtcdClient } from './etcd-client.ts';

/** Keeps the members under their own key. They are advisory, so writes are not fenced and a damaged list is replaced. */
export function createMemberStore(
  client: EtcdClient,
  options: { prefix: string; endpoints: readonly string[]; hasCertificate: boolean },
  listBrokers: () => Promise<readonly string[]>,
): MemberStore {
  const { prefix, endpoints, hasCertificate } = options;
  const key = `${prefix}members`;
  const hasTls = endpoints.every((url) => url.startsWith('https:'));
  let saved = '';
  return {
    get security() {
      return { hasTls, isAuthenticated: hasCertificate || client.isLoggedIn };
    },
    async survey({ reconnects = false } = {}) {
      const [brokers, members] = await Promise.all([listBrokers(), client.listMembers()]);
      const voters = members.filter(({ isLearner }) => !isLearner);
      // A member may advertise a URL that the broker cannot reach, or that would expose its token.
      const urls = [...new Set([...endpoints, ...voters.flatMap(({ clientUrls }) => clientUrls)])];
      const safe = urls.filter((url) => !hasTls || url.startsWith('https:'));
      const serving = await Promise.all(safe.map((url) => client.probe(url, key, reconnects)));
      const etcd = voters.map(({ id, name, peerUrls: [url = ''], clientUrls: [clientUrl] }) => ({
        ...toMember('etcd', url),
        name: name || url,
        ...(clientUrl !== undefined && { address: clientUrl.replace(/^\w+:\/\//, '') }),
        isUp: serving.includes(id),
      }));
      return [...etcd, ...brokers.map((url) => toMember('broker', url))];
    },
    async load() {
      saved = (await client.getPrefix(key)).get(key) ?? '[]';
      const parsed = parsePayloadText(controlMembersSchema, saved);
      return parsed.ok ? parsed.value : [];
    },
    async save(members) {
      const text = JSON.stringify(encodePayload(controlMembersSchema, [...members]));
      if (text !== saved) await client.put(key, text);
      saved = text;
    },
  };
}
