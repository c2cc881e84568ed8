{
  "apiVersion": "apiextensions.k8s.io/v1",
  "kind": "CustomResourceDefinition",
  "metadata": {
    "name": "undermoons.undermoon.io"
  },
  "spec": {
    "group": "undermoon.io",
    "scope": "Namespaced",
    "names": {
      "kind": "Undermoon",
      "listKind": "UndermoonList",
      "plural": "undermoons",
      "singular": "undermoon",
      "shortNames": [
        "um"
      ],
      "categories": [
        "all"
      ]
    },
    "versions": [
      {
        "name": "v1alpha1",
        "served": true,
        "storage": true,
        "subresources": {
          "status": {},
          "scale": {
            "specReplicasPath": ".spec.chunkNumber",
            "statusReplicasPath": ".status.chunkNumber",
            "labelSelectorPath": ".status.selector"
          }
        },
        "additionalPrinterColumns": [
          {
            "name": "Phase",
            "jsonPath": ".status.phase",
            "type": "string",
            "priority": 0
          },
          {
            "name": "Wanted",
            "jsonPath": ".spec.chunkNumber",
            "type": "integer",
            "priority": 0
          },
          {
            "name": "Chunks",
            "jsonPath": ".status.chunkNumber",
            "type": "integer",
            "priority": 0
          },
          {
            "name": "Pods",
            "jsonPath": ".status.readyPods",
            "type": "string",
            "priority": 0
          },
          {
            "name": "Message",
            "jsonPath": ".status.message",
            "type": "string",
            "priority": 0
          },
          {
            "name": "Age",
            "jsonPath": ".metadata.creationTimestamp",
            "type": "date",
            "priority": 0
          }
        ],
        "schema": {
          "openAPIV3Schema": {
            "type": "object",
            "description": "A Redis cluster of undermoon.",
            "required": [
              "spec"
            ],
            "properties": {
              "spec": {
                "type": "object",
                "required": [
                  "clusterName"
                ],
                "properties": {
                  "clusterName": {
                    "type": "string",
                    "description": "Name of the Redis cluster.",
                    "minLength": 1,
                    "maxLength": 31,
                    "pattern": "^[A-Za-z0-9]([-_A-Za-z0-9]*[A-Za-z0-9])?$",
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "clusterName cannot be changed: make another cluster and copy the data"
                      }
                    ]
                  },
                  "chunkNumber": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Size: a chunk is two pods on two nodes, with two masters and their replicas.",
                    "minimum": 1,
                    "maximum": 256,
                    "default": 1
                  },
                  "maxMemory": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Memory for the data of each Redis server, in MB. A pod has two.",
                    "minimum": 1,
                    "default": 256
                  },
                  "maxMemoryPolicy": {
                    "type": "string",
                    "description": "What Redis does when its memory is full. Others than noeviction remove keys.",
                    "default": "noeviction",
                    "enum": [
                      "noeviction",
                      "allkeys-lru",
                      "allkeys-lfu",
                      "allkeys-random",
                      "volatile-lru",
                      "volatile-lfu",
                      "volatile-random",
                      "volatile-ttl"
                    ]
                  },
                  "durability": {
                    "type": "string",
                    "description": "When a write is acknowledged. async: when the master has it, as Redis does; replicated: when its replica has it, too, while there is one; replicated_strict: never without a replica.",
                    "enum": [
                      "async",
                      "replicated",
                      "replicated_strict"
                    ],
                    "default": "replicated"
                  },
                  "port": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Port of clients.",
                    "minimum": 1,
                    "maximum": 65535,
                    "default": 5299,
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "port cannot be changed: make another cluster and copy the data"
                      },
                      {
                        "rule": "!(self in [7001, 7002, 7003])",
                        "message": "the pods use this port themselves"
                      }
                    ]
                  },
                  "passwordSecret": {
                    "type": "string",
                    "description": "Name of a Secret whose key \"password\" is the password of clients."
                  },
                  "image": {
                    "type": "string",
                    "description": "Image of undermoon.",
                    "minLength": 1,
                    "default": "undermoon/undermoon:0.1"
                  },
                  "redisImage": {
                    "type": "string",
                    "description": "Image of Redis 6.2 or later, or Valkey.",
                    "minLength": 1,
                    "default": "docker.io/valkey/valkey:8"
                  },
                  "imagePullPolicy": {
                    "type": "string",
                    "description": "For all images.",
                    "enum": [
                      "Always",
                      "IfNotPresent",
                      "Never"
                    ],
                    "default": "IfNotPresent"
                  },
                  "imagePullSecrets": {
                    "type": "array",
                    "items": {
                      "type": "object",
                      "required": [
                        "name"
                      ],
                      "properties": {
                        "name": {
                          "type": "string"
                        }
                      }
                    }
                  },
                  "brokers": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Pods that keep the metadata. Any of them can do it alone.",
                    "minimum": 1,
                    "maximum": 9,
                    "default": 2
                  },
                  "coordinators": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Pods that notice failures; most of them have to agree.",
                    "minimum": 1,
                    "maximum": 9,
                    "default": 3
                  },
                  "separateNodes": {
                    "type": "string",
                    "description": "Whether the two pods of a chunk must have different nodes. Preferred: with one node, its loss is the loss of everything.",
                    "enum": [
                      "Required",
                      "Preferred"
                    ],
                    "default": "Required"
                  },
                  "resources": {
                    "type": "object",
                    "description": "Of the containers of each kind. Those of which nothing is said ask for a twentieth of a processor, and for no memory.",
                    "properties": {
                      "proxy": {
                        "type": "object",
                        "description": "Of proxies.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "redis": {
                        "type": "object",
                        "description": "Of each Redis server.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "broker": {
                        "type": "object",
                        "description": "Of brokers.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "coordinator": {
                        "type": "object",
                        "description": "Of coordinators.",
                        "x-kubernetes-preserve-unknown-fields": true
                      }
                    }
                  },
                  "nodeSelector": {
                    "type": "object",
                    "description": "Of all pods.",
                    "additionalProperties": {
                      "type": "string"
                    }
                  },
                  "tolerations": {
                    "type": "array",
                    "description": "Of all pods.",
                    "items": {
                      "type": "object",
                      "description": "A toleration.",
                      "x-kubernetes-preserve-unknown-fields": true
                    }
                  },
                  "settings": {
                    "type": "object",
                    "description": "Settings of the programs by their keys, as in docs/reference/configuration.md.",
                    "properties": {
                      "proxy": {
                        "type": "object",
                        "description": "Of undermoon-proxy.",
                        "additionalProperties": {
                          "type": "string"
                        }
                      },
                      "broker": {
                        "type": "object",
                        "description": "Of undermoon-broker.",
                        "additionalProperties": {
                          "type": "string"
                        }
                      },
                      "coordinator": {
                        "type": "object",
                        "description": "Of undermoon-coordinator.",
                        "additionalProperties": {
                          "type": "string"
                        }
                      }
                    }
                  },
                  "redisArgs": {
                    "type": "array",
                    "description": "More words for the command line of the Redis servers, such as --io-threads 2.",
                    "items": {
                      "type": "string"
                    }
                  },
                  "clusterDomain": {
                    "type": "string",
                    "description": "What the names of all services end in.",
                    "default": "cluster.local",
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "clusterDomain cannot be changed: make another cluster and copy the data"
                      }
                    ]
                  },
                  "persistence": {
                    "type": "object",
                    "description": "A volume for each storage pod, to which Redis writes every command.",
                    "default": {},
                    "properties": {
                      "enabled": {
                        "type": "boolean",
                        "default": true
                      },
                      "size": {
                        "type": "string",
                        "description": "Of each volume.",
                        "default": "8Gi"
                      },
                      "storageClassName": {
                        "type": "string",
                        "description": "Left out: the default class."
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "persistence cannot be changed: make another cluster and copy the data"
                      }
                    ]
                  },
                  "deletionPolicy": {
                    "type": "string",
                    "description": "What becomes of volumes, metadata and passwords when this resource is deleted. Retain: a resource of the same name goes on with all data.",
                    "enum": [
                      "Retain",
                      "Delete"
                    ],
                    "default": "Retain"
                  },
                  "paused": {
                    "type": "boolean",
                    "description": "The operator looks, and changes nothing.",
                    "default": false
                  }
                }
              },
              "status": {
                "type": "object",
                "properties": {
                  "observedGeneration": {
                    "type": "integer",
                    "format": "int64"
                  },
                  "phase": {
                    "type": "string"
                  },
                  "message": {
                    "type": "string"
                  },
                  "selector": {
                    "type": "string"
                  },
                  "chunkNumber": {
                    "type": "integer",
                    "format": "int32"
                  },
                  "readyPods": {
                    "type": "string"
                  },
                  "created": {
                    "type": "boolean"
                  },
                  "conditions": {
                    "type": "array",
                    "x-kubernetes-list-type": "map",
                    "x-kubernetes-list-map-keys": [
                      "type"
                    ],
                    "items": {
                      "type": "object",
                      "required": [
                        "type",
                        "status",
                        "reason",
                        "message",
                        "lastTransitionTime"
                      ],
                      "properties": {
                        "type": {
                          "type": "string"
                        },
                        "status": {
                          "type": "string",
                          "enum": [
                            "True",
                            "False",
                            "Unknown"
                          ]
                        },
                        "reason": {
                          "type": "string"
                        },
                        "message": {
                          "type": "string"
                        },
                        "lastTransitionTime": {
                          "type": "string",
                          "format": "date-time"
                        },
                        "observedGeneration": {
                          "type": "integer",
                          "format": "int64"
                        }
                      }
                    }
                  }
                }
              }
            },
            "x-kubernetes-validations": [
              {
                "rule": "size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
                "message": "the name has at most 40 characters out of a-z, 0-9 and -, and begins with a letter"
              }
            ]
          }
        }
      }
    ]
  }
}
