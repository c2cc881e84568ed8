import type { NodeAddress } from '../node-address.ts';
import type { AddressSlots, SetCluster } from '../umctl/commands.ts';
import { describeIgnoredSettings, type LenientConfig } from '../stored-config.ts';
import { CLUSTER_CONFIG_CODEC, readLeniently } from './cluster-config.ts';
import { LISTED_MEMBERS, LISTED_REPLICA } from './documents.ts';
import {
  ADDRESS,
  arrayOf,
  CLUSTER_NAME,
  isJsonObject,
  JsonFieldError,
  objectOf,
  omissible,
  optional,
  prependPath,
  type JsonCodec,
} from './form.ts';
import { TAGGED_SLOTS_CODEC } from './tagged-slots.ts';
import { USER_SET } from './users.ts';

/** The content of a SETCLUSTER command after its epoch and flags. */
export type SetClusterPayload = Omit<SetCluster, 'epoch' | 'force' | 'recipient' | 'bootId'>;

interface PayloadMembers extends Omit<SetClusterPayload, 'config' | 'configWarning'> {
  readonly config: LenientConfig;
}

/** Converts the payload to the JSON used with COMPRESS, preserving the order of addresses. */
export function setClusterToJson({ config, ...payload }: SetClusterPayload): unknown {
  return createPayloadCodec(Infinity).write({ ...payload, config: { config, errors: [] } });
}

/**
 * Parses the JSON payload, allowing up to `nodesMax` addresses per section. As in the uncompressed form, only
 * `cluster_config` is parsed leniently. Throws a `JsonFieldError`.
 */
export function readSetClusterJson(value: unknown, nodesMax: number): SetClusterPayload {
  try {
    const { config, ...payload } = createPayloadCodec(nodesMax).read(value);
    return { ...payload, config: config.config, configWarning: describeIgnoredSettings(config) };
  } catch (error) {
    throw prependPath('payload', error);
  }
}

function createPayloadCodec(nodesMax: number): JsonCodec<PayloadMembers> {
  return objectOf<PayloadMembers>({
    clusterName: [
      'cluster_name',
      {
        read: (value) => (value === '' ? null : CLUSTER_NAME.read(value)),
        write: (name) => name ?? '',
        jsonSchema: { type: 'string' },
      },
    ],
    local: ['local', addressSlots(nodesMax)],
    peers: ['peer', addressSlots(nodesMax)],
    replicas: ['replicas', optional(arrayOf(LISTED_REPLICA, nodesMax))],
    members: ['members', omissible(LISTED_MEMBERS)],
    users: ['users', omissible(USER_SET)],
    config: [
      'cluster_config',
      {
        ...CLUSTER_CONFIG_CODEC,
        read: readLeniently,
        write: ({ config }) => CLUSTER_CONFIG_CODEC.write(config),
      },
    ],
  });
}

const SLOT_LISTS = arrayOf(TAGGED_SLOTS_CODEC);

/** A codec for an object that maps addresses to slots. */
function addressSlots(nodesMax: number): JsonCodec<readonly AddressSlots[]> {
  return {
    jsonSchema: { type: 'object', additionalProperties: SLOT_LISTS.jsonSchema },
    read: (value) => {
      if (!isJsonObject(value)) throw new JsonFieldError(value, 'an object');
      const entries = Object.entries(value);
      if (entries.length > nodesMax) {
        throw new JsonFieldError(value, `an object of at most ${nodesMax} addresses`);
      }
      const list = entries.map(([key, items]): AddressSlots => {
        try {
          return { address: ADDRESS.read(key), slots: SLOT_LISTS.read(items) };
        } catch (error) {
          throw prependPath(JSON.stringify(key), error);
        }
      });
      // Match the uncompressed form, which cannot represent an address without slots.
      return list.filter(({ slots }) => slots.length > 0);
    },
    write: (list) => {
      const slotsByAddress = new Map<NodeAddress, AddressSlots['slots']>();
      for (const { address, slots } of list) {
        slotsByAddress.set(address, [...(slotsByAddress.get(address) ?? []), ...slots]);
      }
      return Object.fromEntries(
        [...slotsByAddress].map(([address, slots]) => [address, SLOT_LISTS.write(slots)]),
      );
    },
  };
}
