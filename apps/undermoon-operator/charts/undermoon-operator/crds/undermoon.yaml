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
            "specReplicasPath": ".spec.scale",
            "statusReplicasPath": ".status.scale",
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
            "name": "Shards",
            "jsonPath": ".status.shards",
            "type": "integer",
            "priority": 0
          },
          {
            "name": "Replicas",
            "jsonPath": ".status.replicasPerShard",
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
            "name": "Lag",
            "jsonPath": ".status.standbyLag",
            "type": "string",
            "priority": 1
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
            "description": "A Redis cluster managed by undermoon.",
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
                        "message": "clusterName cannot be changed: create a new cluster and import the data"
                      }
                    ]
                  },
                  "maxMemory": {
                    "type": "integer",
                    "format": "int32",
                    "description": "maxmemory of each Redis server, in MB. Its default memory request follows.",
                    "minimum": 1,
                    "default": 256
                  },
                  "maxMemoryPolicy": {
                    "type": "string",
                    "description": "Redis maxmemory-policy. Every policy except noeviction deletes keys when memory is full.",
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
                    "description": "Write acknowledgement mode. async acknowledges once the master has the write, as Redis does; replicated also waits for the replica while one is available; replicated_strict always requires the replica.",
                    "enum": [
                      "async",
                      "replicated",
                      "replicated_strict"
                    ],
                    "default": "replicated"
                  },
                  "sharding": {
                    "type": "boolean",
                    "description": "With false and shards: 1, database 0 behaves as on a single server.",
                    "default": true
                  },
                  "failoverMaxLoss": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Seconds that a replica may fall behind and still be promoted automatically. With async, a failover can lose this much plus 3 seconds of writes; replicated_strict loses none, and replicated ignores the setting. With 0, the replica must be in sync.",
                    "minimum": 0,
                    "default": 30
                  },
                  "port": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Port that clients connect to.",
                    "minimum": 1,
                    "maximum": 65535,
                    "default": 5299,
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "port cannot be changed: create a new cluster and import the data"
                      },
                      {
                        "rule": "!(self in [6002, 6003, 6004, 6005, 6006, 6007, 7001, 7002, 9299])",
                        "message": "ports 6002, 6003, 6004, 6005, 6006, 6007, 7001, 7002, 9299 are used by the pods themselves"
                      }
                    ]
                  },
                  "shards": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Number of shards. Each has one pod for its master and one for each replica, on different nodes.",
                    "minimum": 1,
                    "maximum": 256
                  },
                  "replicasPerShard": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Number of replicas of each shard; 1 if unset. With 0, a shard is unavailable whenever its pod restarts.",
                    "minimum": 0,
                    "maximum": 2
                  },
                  "chunkNumber": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Number of chunks, instead of shards; 1 if neither is set. A chunk is two pods on different nodes, with two masters and their replicas.",
                    "minimum": 1,
                    "maximum": 256
                  },
                  "scale": {
                    "type": "integer",
                    "format": "int32",
                    "description": "The field that kubectl scale changes. The operator keeps it equal to shards or chunkNumber, so leave it out of your manifests.",
                    "minimum": 1,
                    "maximum": 256
                  },
                  "passwordSecret": {
                    "type": "string",
                    "description": "Name of a Secret whose \"password\" key holds the client password. If unset, a password is generated.",
                    "minLength": 1
                  },
                  "credentialsSecret": {
                    "type": "string",
                    "description": "Name of a Secret with the keys password, control-password, redis-password and broker-token. If unset, the operator generates the Secret <name>-passwords.",
                    "minLength": 1
                  },
                  "tls": {
                    "type": "object",
                    "description": "Requires TLS on every connection. Cannot be added or removed later.",
                    "required": [
                      "secretName"
                    ],
                    "properties": {
                      "secretName": {
                        "type": "string",
                        "description": "Name of a Secret with the keys tls.crt, tls.key and ca.crt, such as that of a cert-manager Certificate.",
                        "minLength": 1
                      }
                    }
                  },
                  "users": {
                    "type": "array",
                    "description": "ACL users. A user that is removed from this list is deleted. Users that were never listed are left alone.",
                    "x-kubernetes-list-type": "map",
                    "x-kubernetes-list-map-keys": [
                      "name"
                    ],
                    "items": {
                      "type": "object",
                      "required": [
                        "name",
                        "rules",
                        "passwordSecret"
                      ],
                      "properties": {
                        "name": {
                          "type": "string",
                          "description": "User name.",
                          "minLength": 1
                        },
                        "rules": {
                          "type": "string",
                          "description": "ACL SETUSER rules without passwords, such as \"~app:* +@read +@write\". The user is enabled unless they contain \"off\"."
                        },
                        "passwordSecret": {
                          "type": "object",
                          "description": "The Secret that holds the passwords of the user, one per line.",
                          "required": [
                            "name"
                          ],
                          "properties": {
                            "name": {
                              "type": "string",
                              "description": "Name of the Secret.",
                              "minLength": 1
                            },
                            "key": {
                              "type": "string",
                              "description": "Key in the Secret.",
                              "default": "password"
                            }
                          }
                        },
                        "maxConnections": {
                          "type": "integer",
                          "format": "int32",
                          "description": "Maximum number of connections to each proxy; 0 for no limit.",
                          "minimum": 0,
                          "default": 0
                        },
                        "maxCommandsPerSecond": {
                          "type": "integer",
                          "format": "int32",
                          "description": "Maximum command rate on each proxy; 0 for no limit.",
                          "minimum": 0,
                          "default": 0
                        }
                      }
                    }
                  },
                  "backup": {
                    "type": "object",
                    "description": "Backs up the cluster continuously. Requires Redis 7 or Valkey.",
                    "required": [
                      "location",
                      "keySecret"
                    ],
                    "properties": {
                      "location": {
                        "type": "string",
                        "description": "s3://bucket/prefix, or a directory on the volume of claimName.",
                        "pattern": "^(s3://.+|\\w[-.\\w]*(/\\w[-.\\w]*)*)$"
                      },
                      "keySecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"key\" holds the encryption key.",
                        "minLength": 1
                      },
                      "claimName": {
                        "type": "string",
                        "description": "Name of a PersistentVolumeClaim to use instead of S3."
                      },
                      "credentialsSecret": {
                        "type": "string",
                        "description": "Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
                      },
                      "serviceAccountName": {
                        "type": "string",
                        "description": "Service account with an IAM role for the bucket."
                      },
                      "endpoint": {
                        "type": "string",
                        "description": "URL of an S3-compatible service. If unset, AWS is used."
                      },
                      "caSecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"ca.crt\" holds the CA of that service.",
                        "minLength": 1
                      },
                      "region": {
                        "type": "string",
                        "description": "Region of the bucket."
                      },
                      "keep": {
                        "type": "string",
                        "description": "Retention period.",
                        "pattern": "^[1-9][0-9]*[hd]$",
                        "default": "7d"
                      },
                      "snapshotFrom": {
                        "type": "string",
                        "description": "Servers to take snapshots from. If unset, auto: a replica unless vector sets are used.",
                        "enum": [
                          "auto",
                          "master",
                          "replica"
                        ]
                      },
                      "uploadInterval": {
                        "type": "string",
                        "description": "Time between uploads, such as 200ms for a standby. If unset, 10s. Needs an image of 0.2 or later.",
                        "pattern": "^([1-9][0-9]{2}ms|[1-9]s|[12][0-9]s|30s)$"
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "self.location.startsWith('s3://') != has(self.claimName)",
                        "message": "set either an s3:// location, or claimName and a directory"
                      }
                    ]
                  },
                  "restore": {
                    "type": "object",
                    "description": "Fills a new cluster from a backup. An existing cluster ignores it.",
                    "required": [
                      "location",
                      "keySecret"
                    ],
                    "properties": {
                      "location": {
                        "type": "string",
                        "description": "s3://bucket/prefix, or a directory on the volume of claimName.",
                        "pattern": "^(s3://.+|\\w[-.\\w]*(/\\w[-.\\w]*)*)$"
                      },
                      "keySecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"key\" holds the encryption key.",
                        "minLength": 1
                      },
                      "claimName": {
                        "type": "string",
                        "description": "Name of a PersistentVolumeClaim to use instead of S3."
                      },
                      "credentialsSecret": {
                        "type": "string",
                        "description": "Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
                      },
                      "serviceAccountName": {
                        "type": "string",
                        "description": "Service account with an IAM role for the bucket."
                      },
                      "endpoint": {
                        "type": "string",
                        "description": "URL of an S3-compatible service. If unset, AWS is used."
                      },
                      "caSecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"ca.crt\" holds the CA of that service.",
                        "minLength": 1
                      },
                      "region": {
                        "type": "string",
                        "description": "Region of the bucket."
                      },
                      "at": {
                        "type": "string",
                        "description": "Time to restore. If unset, the newest point, unless a shard has just lost its keys.",
                        "format": "date-time"
                      },
                      "allowStale": {
                        "type": "boolean",
                        "description": "Takes the newest data of each shard, even from different times."
                      },
                      "settings": {
                        "type": "boolean",
                        "description": "Also restores the cluster's settings."
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "self.location.startsWith('s3://') != has(self.claimName)",
                        "message": "set either an s3:// location, or claimName and a directory"
                      }
                    ]
                  },
                  "standby": {
                    "type": "object",
                    "description": "Makes a new or demoted cluster a standby that follows the backup of another one, until it is promoted. shards must be at least the primary's. Needs an image of 0.2 or later.",
                    "required": [
                      "location",
                      "keySecret"
                    ],
                    "properties": {
                      "location": {
                        "type": "string",
                        "description": "s3://bucket/prefix, or a directory on the volume of claimName.",
                        "pattern": "^(s3://.+|\\w[-.\\w]*(/\\w[-.\\w]*)*)$"
                      },
                      "keySecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"key\" holds the encryption key.",
                        "minLength": 1
                      },
                      "claimName": {
                        "type": "string",
                        "description": "Name of a PersistentVolumeClaim to use instead of S3."
                      },
                      "credentialsSecret": {
                        "type": "string",
                        "description": "Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
                      },
                      "serviceAccountName": {
                        "type": "string",
                        "description": "Service account with an IAM role for the bucket."
                      },
                      "endpoint": {
                        "type": "string",
                        "description": "URL of an S3-compatible service. If unset, AWS is used."
                      },
                      "caSecret": {
                        "type": "string",
                        "description": "Name of a Secret whose \"ca.crt\" holds the CA of that service.",
                        "minLength": 1
                      },
                      "region": {
                        "type": "string",
                        "description": "Region of the bucket."
                      },
                      "at": {
                        "type": "string",
                        "description": "Time to stop at, for a copy whose promotion does not affect the primary.",
                        "format": "date-time"
                      },
                      "acceptBreaks": {
                        "type": "boolean",
                        "description": "Also follows a shard that has restarted empty at the primary."
                      },
                      "discard": {
                        "type": "string",
                        "description": "Gives up writes of this cluster that the archive lacks. The condition StandbyReady names the value, which works only once."
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "self.location.startsWith('s3://') != has(self.claimName)",
                        "message": "set either an s3:// location, or claimName and a directory"
                      }
                    ]
                  },
                  "image": {
                    "type": "string",
                    "description": "Container image for proxies, brokers and coordinators. If unset, the cluster uses the operator's image and is upgraded with the operator.",
                    "minLength": 1
                  },
                  "redisImage": {
                    "type": "string",
                    "description": "Container image for Redis (6.2 or later) or Valkey. Before Redis 7 or without bash, every restart needs a full sync.",
                    "minLength": 1,
                    "default": "docker.io/valkey/valkey:9.1"
                  },
                  "imagePullPolicy": {
                    "type": "string",
                    "description": "Pull policy for all images.",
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
                    "description": "Number of broker pods. Brokers manage the metadata. At least two are needed to survive the loss of a node.",
                    "minimum": 1,
                    "maximum": 9,
                    "default": 2
                  },
                  "coordinators": {
                    "type": "integer",
                    "format": "int32",
                    "description": "Number of coordinator pods. Coordinators detect failures; a majority must agree.",
                    "minimum": 1,
                    "maximum": 9,
                    "default": 3
                  },
                  "separateNodes": {
                    "type": "string",
                    "description": "With Required, the pods of a shard or chunk never share a node, and no node gets all brokers or all coordinators. Use Preferred on a single node; losing a shared node loses the data on it.",
                    "enum": [
                      "Required",
                      "Preferred"
                    ],
                    "default": "Required"
                  },
                  "resources": {
                    "type": "object",
                    "description": "Resource requests and limits for each container type. CPU and memory each keep their default request unless you set a request or a limit for them.",
                    "properties": {
                      "proxy": {
                        "type": "object",
                        "description": "Resources of each proxy.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "redis": {
                        "type": "object",
                        "description": "Resources of each Redis server.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "broker": {
                        "type": "object",
                        "description": "Resources of each broker.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "coordinator": {
                        "type": "object",
                        "description": "Resources of each coordinator.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "backup": {
                        "type": "object",
                        "description": "Resources of the archiver, the standby and the restore command.",
                        "x-kubernetes-preserve-unknown-fields": true
                      }
                    }
                  },
                  "nodeSelector": {
                    "type": "object",
                    "description": "Node selector for all pods.",
                    "additionalProperties": {
                      "type": "string"
                    }
                  },
                  "tolerations": {
                    "type": "array",
                    "description": "Tolerations for all pods.",
                    "items": {
                      "type": "object",
                      "description": "A toleration.",
                      "x-kubernetes-preserve-unknown-fields": true
                    }
                  },
                  "affinity": {
                    "type": "object",
                    "description": "Affinity of all pods, in addition to the operator's own anti-affinity.",
                    "properties": {
                      "nodeAffinity": {
                        "type": "object",
                        "description": "Node affinity.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "podAffinity": {
                        "type": "object",
                        "description": "Pod affinity.",
                        "x-kubernetes-preserve-unknown-fields": true
                      },
                      "podAntiAffinity": {
                        "type": "object",
                        "description": "Pod anti-affinity.",
                        "x-kubernetes-preserve-unknown-fields": true
                      }
                    }
                  },
                  "priorityClassName": {
                    "type": "string",
                    "description": "Priority class of all pods.",
                    "minLength": 1
                  },
                  "podAnnotations": {
                    "type": "object",
                    "description": "Annotations of all pods.",
                    "additionalProperties": {
                      "type": "string"
                    }
                  },
                  "podLabels": {
                    "type": "object",
                    "description": "Labels of all pods. They cannot override the operator's own.",
                    "additionalProperties": {
                      "type": "string"
                    }
                  },
                  "podSecurityContext": {
                    "type": "object",
                    "description": "Security context of all pods. It replaces the default user and group 1000, so set runAsUser unless the platform assigns one. fsGroup defaults to runAsUser.",
                    "x-kubernetes-preserve-unknown-fields": true
                  },
                  "sidecars": {
                    "type": "array",
                    "description": "Additional containers in each storage pod, such as a Redis exporter.",
                    "items": {
                      "type": "object",
                      "description": "A container.",
                      "x-kubernetes-preserve-unknown-fields": true
                    }
                  },
                  "settings": {
                    "type": "object",
                    "description": "Additional settings for each component, by the keys in docs/reference/configuration.md.",
                    "properties": {
                      "proxy": {
                        "type": "object",
                        "description": "Settings for undermoon-proxy.",
                        "additionalProperties": {
                          "type": "string"
                        },
                        "x-kubernetes-validations": [
                          {
                            "rule": "!('metrics_address' in self) && !('ready_address' in self)",
                            "message": "metrics_address and ready_address cannot be set, because the probes use their ports"
                          }
                        ]
                      },
                      "broker": {
                        "type": "object",
                        "description": "Settings for undermoon-broker.",
                        "additionalProperties": {
                          "type": "string"
                        },
                        "x-kubernetes-validations": [
                          {
                            "rule": "!('metrics_address' in self) && !('ready_address' in self)",
                            "message": "metrics_address and ready_address cannot be set, because the probes use their ports"
                          }
                        ]
                      },
                      "coordinator": {
                        "type": "object",
                        "description": "Settings for undermoon-coordinator.",
                        "additionalProperties": {
                          "type": "string"
                        },
                        "x-kubernetes-validations": [
                          {
                            "rule": "!('metrics_address' in self) && !('ready_address' in self)",
                            "message": "metrics_address and ready_address cannot be set, because the probes use their ports"
                          }
                        ]
                      }
                    }
                  },
                  "redisArgs": {
                    "type": "array",
                    "description": "Additional command-line arguments for the Redis servers, such as --io-threads 2.",
                    "maxItems": 100,
                    "items": {
                      "type": "string",
                      "maxLength": 1024,
                      "x-kubernetes-validations": [
                        {
                          "rule": "!self.matches('(?i)^--(maxmemory|maxmemory-policy|appendonly|dir)( |$)')",
                          "message": "use maxMemory, maxMemoryPolicy or persistence to set this parameter"
                        }
                      ]
                    }
                  },
                  "clusterDomain": {
                    "type": "string",
                    "description": "DNS domain of the Kubernetes cluster.",
                    "default": "cluster.local",
                    "x-kubernetes-validations": [
                      {
                        "rule": "self == oldSelf",
                        "message": "clusterDomain cannot be changed: create a new cluster and import the data"
                      }
                    ]
                  },
                  "externalAccess": {
                    "type": "object",
                    "description": "Creates the Service <name>-external, on whose port 6379 the cluster behaves like a single Redis server.",
                    "required": [
                      "type"
                    ],
                    "properties": {
                      "type": {
                        "type": "string",
                        "description": "Type of the Service.",
                        "enum": [
                          "LoadBalancer",
                          "NodePort"
                        ]
                      },
                      "clusterAddress": {
                        "type": "string",
                        "description": "The host:port at which cluster clients reach the Service, and see one node with all slots. The Service gets that port, which is also its node port with NodePort. A change replaces the storage pods.",
                        "pattern": "^([A-Za-z0-9.-]+|\\[[0-9A-Fa-f:]+\\]):[1-9][0-9]{0,4}$",
                        "maxLength": 260
                      },
                      "annotations": {
                        "type": "object",
                        "description": "Annotations of the Service.",
                        "additionalProperties": {
                          "type": "string"
                        }
                      },
                      "loadBalancerSourceRanges": {
                        "type": "array",
                        "description": "Client networks, in CIDR notation, that the load balancer accepts. If unset, it accepts all.",
                        "items": {
                          "type": "string"
                        }
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "!has(self.clusterAddress) || !self.clusterAddress.endsWith(':6379') && int(self.clusterAddress.substring(self.clusterAddress.lastIndexOf(':') + 1)) < 65536",
                        "message": "clusterAddress needs a port up to 65535 other than 6379, which serves other clients"
                      }
                    ]
                  },
                  "metrics": {
                    "type": "object",
                    "description": "Proxies, brokers and coordinators serve Prometheus metrics on port 9299.",
                    "properties": {
                      "allowFrom": {
                        "type": "array",
                        "description": "NetworkPolicy peers that may connect to the metrics port. If unset, pods with the label app.kubernetes.io/name=prometheus in any namespace may. An empty list admits none.",
                        "items": {
                          "type": "object",
                          "description": "A NetworkPolicy peer.",
                          "x-kubernetes-preserve-unknown-fields": true
                        }
                      }
                    }
                  },
                  "persistence": {
                    "type": "object",
                    "description": "Gives each storage pod a persistent volume and enables the Redis append-only file.",
                    "default": {},
                    "properties": {
                      "enabled": {
                        "type": "boolean",
                        "default": true,
                        "x-kubernetes-validations": [
                          {
                            "rule": "self == oldSelf",
                            "message": "persistence.enabled cannot be changed: create a new cluster and import the data"
                          }
                        ]
                      },
                      "size": {
                        "type": "string",
                        "description": "Size of each volume. Raising it expands the volumes, if their storage class allows that. They cannot shrink.",
                        "default": "8Gi",
                        "pattern": "^[0-9]+([.][0-9]+)?([KMGTP]i|[kMGTP])?$"
                      },
                      "storageClassName": {
                        "type": "string",
                        "description": "Storage class of the volumes. If unset, the default class is used.",
                        "x-kubernetes-validations": [
                          {
                            "rule": "self == oldSelf",
                            "message": "persistence.storageClassName cannot be changed: create a new cluster and import the data"
                          }
                        ]
                      }
                    },
                    "x-kubernetes-validations": [
                      {
                        "rule": "has(self.storageClassName) == has(oldSelf.storageClassName)",
                        "message": "persistence.storageClassName cannot be changed: create a new cluster and import the data"
                      }
                    ]
                  },
                  "deletionPolicy": {
                    "type": "string",
                    "description": "Controls whether volumes, metadata and passwords are deleted with this resource. With Retain, a new resource of the same name reuses the data.",
                    "enum": [
                      "Retain",
                      "Delete"
                    ],
                    "default": "Retain"
                  },
                  "paused": {
                    "type": "boolean",
                    "description": "Pauses reconciliation. The operator still updates the status.",
                    "default": false
                  }
                },
                "x-kubernetes-validations": [
                  {
                    "rule": "has(self.shards) ? !has(self.chunkNumber) : !has(self.replicasPerShard)",
                    "message": "set either chunkNumber, or shards and optionally replicasPerShard"
                  },
                  {
                    "rule": "has(self.shards) == has(oldSelf.shards)",
                    "message": "cannot switch between chunkNumber and shards: create a new cluster and import the data"
                  },
                  {
                    "rule": "self.durability != 'replicated_strict' || !has(self.replicasPerShard) || self.replicasPerShard > 0",
                    "message": "the durability replicated_strict needs at least one replica per shard"
                  },
                  {
                    "rule": "self.sharding || has(self.shards) && self.shards == 1",
                    "message": "sharding: false needs shards: 1"
                  },
                  {
                    "rule": "self.sharding || !has(self.scale) || self.scale == 1 || has(oldSelf.scale) && self.scale == oldSelf.scale",
                    "message": "a cluster without sharding has only one shard; set sharding to true first"
                  },
                  {
                    "rule": "has(self.tls) == has(oldSelf.tls)",
                    "message": "tls cannot be added or removed: create a new cluster and import the data"
                  },
                  {
                    "rule": "!has(self.backup) || !has(self.restore) || self.backup.location != self.restore.location",
                    "message": "backup.location must differ from restore.location: clusters cannot share a backup"
                  },
                  {
                    "rule": "!has(self.standby) || has(self.shards) && !has(self.restore)",
                    "message": "standby needs shards instead of chunkNumber, and excludes restore"
                  },
                  {
                    "rule": "!has(self.backup) || !has(self.standby) || self.backup.location != self.standby.location",
                    "message": "backup.location must differ from standby.location: clusters cannot share a backup"
                  }
                ]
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
                  "layout": {
                    "type": "string"
                  },
                  "shards": {
                    "type": "integer",
                    "format": "int32"
                  },
                  "replicasPerShard": {
                    "type": "integer",
                    "format": "int32"
                  },
                  "scale": {
                    "type": "integer",
                    "format": "int32"
                  },
                  "readyPods": {
                    "type": "string"
                  },
                  "restore": {
                    "type": "string"
                  },
                  "role": {
                    "type": "string"
                  },
                  "standbyLocation": {
                    "type": "string"
                  },
                  "standbyLag": {
                    "type": "string"
                  },
                  "created": {
                    "type": "boolean"
                  },
                  "users": {
                    "type": "array",
                    "items": {
                      "type": "string"
                    }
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
                "message": "the name must start with a letter and have at most 40 characters (a-z, 0-9 and -)"
              }
            ]
          }
        }
      }
    ]
  }
}
