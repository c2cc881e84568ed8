# A three-host Redis cluster on one machine. Build the image with `npm run image`, then run: docker compose up --wait
#
#   export REDISCLI_AUTH=$(docker compose exec -T control-c cat /credentials/password)
#                                                  read the client password, which the first start generates
#   redis-cli -c -p 7001 set a 1                   connect any cluster client to port 7001, 7002 or 7003;
#                                                  it finds the replicas at 7101 to 7103
#   redis-cli -p 7004 get a                        other clients use 7004, 7005 or 7006, and 7007 to 7009 to read from replicas;
#                                                  26379 to 26381 are Sentinels of the master "demo", without a password
#   docker compose exec control-c undermoon status
#                                                  show the topology and any problems
#   docker compose exec -T control-c cat /credentials/broker-token
#                                                  read the token for the web console at http://127.0.0.1:7799/
#   docker compose kill {proxy,redis,control,etcd}-a
#                                                  simulate a host failure; `docker compose up --wait` brings it back
#   docker compose restart                         data survives this, and also `docker compose down` without --volumes
#   docker volume create undermoon-backup && docker compose --profile backup up --wait
#                                                  back up continuously; see docs/guides/docker.md for restoring
#
# The cluster has three shards. Each "host" has the master of one and the replica of another, so any one host can fail.
# A host is four containers, because they differ in their images or in the credentials that they may read.
# `undermoon status` groups them by their names, so keep the suffixes. compose.scale-out.yaml adds a fourth host.

# Runs each item of `command` as a process. When one exits, it stops the others, so that the container is restarted.
x-supervisor: &supervisor
  - bash
  - -c
  - |
    trap : TERM INT
    for command; do eval "exec $$command" & done
    wait -n
    status=$$?
    kill $$(jobs -p)
    wait
    exit $$status
  - supervisor

x-undermoon: &undermoon
  image: ${UNDERMOON_IMAGE:-localhost/undermoon:0.3}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  depends_on: &credentials
    credentials: { condition: service_completed_successfully }
  volumes: [credentials:/credentials:ro]
  environment: &environment
    UNDERMOON_BROKER: http://control-a:7799,http://control-b:7799,http://control-c:7799
    UNDERMOON_INSTALLATION: compose
    # Docker does not restart a container that is unhealthy.
    UNDERMOON_WATCHDOG_TIMEOUT_MS: '60000'
    UNDERMOON_BROKER_TOKEN_FILE: /credentials/broker-token
    UNDERMOON_CONTROL_PASSWORD_FILE: /credentials/control-password
    UNDERMOON_BACKEND_PASSWORD_FILE: /credentials/redis-password
    # The name of a stopped container is looked up outside, which takes 10 s if no name server answers. By default,
    # Node.js runs two lookups at a time, so it could not resolve the other names meanwhile.
    RES_OPTIONS: timeout:1 attempts:1
    UV_THREADPOOL_SIZE: '64'

# A broker and a coordinator. Brokers manage the cluster metadata; they elect a leader, and any of them accepts requests.
# Coordinators detect failures and push metadata to the proxies. Each prefers the broker on its own host.
x-control: &control
  <<: *undermoon
  entrypoint: *supervisor
  networks: [default, metadata]
  # Health checks use only Bash's builtins: starting Node.js for each would be much of an idle cluster's CPU time.
  healthcheck: &healthcheck
    test:
      - CMD
      - bash
      - -c
      - |
        get() {
          exec 3<> /dev/tcp/127.0.0.1/$$1 && printf 'GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n' $$2 >&3 &&
            read -rt 10 _ status _ <&3 && echo $$2 $$status && [[ $$status == 200 ]]
        }
        get 7799 /readyz && get 9699 /health
    interval: 15s
    start_period: 5m
  environment:
    <<: *environment
    # The coordinator would warn about variables that only the broker knows.
    BROKER_FLAGS: >-
      --address 0.0.0.0:7799 --metrics-address 0.0.0.0:9799 --token-file /credentials/broker-token
      --audit-file /var/lib/undermoon/audit.log
      --storage-type etcd --etcd-endpoints etcd-a:2379,etcd-b:2379,etcd-c:2379
      --etcd-tls --etcd-ca-file /etcd-credentials/etcd.crt
      --etcd-cert-file /etcd-credentials/etcd.crt --etcd-key-file /etcd-credentials/etcd.key

# Stores the metadata, and stays available while two of its three members are running. Both ports require a
# certificate that only etcd and the control containers have.
x-etcd: &etcd
  networks: [metadata]
  image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.5.21}
  restart: unless-stopped
  depends_on: *credentials
  environment:
    ETCD_DATA_DIR: /data
    ETCD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: https://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: a=https://etcd-a:2380,b=https://etcd-b:2380,c=https://etcd-c:2380
    ETCD_AUTO_COMPACTION_RETENTION: 1h
    # A failover may have to wait for an election in etcd. Such an election does not change the leading broker.
    ETCD_HEARTBEAT_INTERVAL: '50'
    ETCD_ELECTION_TIMEOUT: '400'
    ETCD_CLIENT_CERT_AUTH: 'true'
    ETCD_TRUSTED_CA_FILE: &etcd-cert /etcd-credentials/etcd.crt
    ETCD_CERT_FILE: *etcd-cert
    ETCD_KEY_FILE: &etcd-key /etcd-credentials/etcd.key
    ETCD_PEER_CLIENT_CERT_AUTH: 'true'
    ETCD_PEER_TRUSTED_CA_FILE: *etcd-cert
    ETCD_PEER_CERT_FILE: *etcd-cert
    ETCD_PEER_KEY_FILE: *etcd-key
    # This check would look up every name in the shared certificate, including those of stopped members.
    ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION: 'true'
    ETCDCTL_ENDPOINTS: https://127.0.0.1:2379
    ETCDCTL_CACERT: *etcd-cert
    ETCDCTL_CERT: *etcd-cert
    ETCDCTL_KEY: *etcd-key

x-proxy: &proxy
  <<: *undermoon
  # The watchdog could not kill the first process of a container.
  init: true
  volumes: [proxy-credentials:/credentials:ro]
  healthcheck:
    <<: *healthcheck
    # The ready port stays closed on a spare, which has metadata but no server in use.
    test:
      - CMD
      - bash
      - -c
      - |
        get() { exec 3<> /dev/tcp/127.0.0.1/$$1 && printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3 && read -rt 5 -d '' reply <&3; }
        get 6006
        [[ $$reply == 'HTTP/1.1 200'* ]] && exit
        get 9299
        epoch='proxy_epoch[^ ]* [1-9]' in_use='role="replica"|server_slots[^ ]* [1-9]'
        [[ $$reply =~ $$epoch && ! $$reply =~ $$in_use ]]
    interval: 10s
  environment:
    <<: *environment
    UNDERMOON_BROKER_TOKEN_FILE: ''
    UNDERMOON_PASSWORD_FILE: /credentials/password
    UNDERMOON_METRICS_ADDRESS: 0.0.0.0:9299
    UNDERMOON_READY_ADDRESS: 127.0.0.1:6006
    # Clients on this machine reach all proxies through published ports. For clients inside the Compose network, set
    # UNDERMOON_CLIENT_HOST to an empty value, so that proxies announce service names such as proxy-a:7001.
    UNDERMOON_CLIENT_HOST: ${UNDERMOON_CLIENT_HOST-127.0.0.1}

# Two Redis-compatible servers, with the settings of `undermoon machine settings`. They are reachable only within the Compose network.
x-redis: &redis
  image: ${REDIS_IMAGE:-docker.io/valkey/valkey:9.1}
  # The owner of /data in the official Valkey and Redis images.
  user: '999'
  entrypoint: *supervisor
  command:
    - bash /credentials/redis-wrapper.sh /data/6379 /data/6379.sock valkey-server valkey-server /credentials/redis.conf --port 6379
    - bash /credentials/redis-wrapper.sh /data/6380 /data/6380.sock valkey-server valkey-server /credentials/redis.conf --port 6380
  # The wrapper records a clean shutdown, for which a replica saves a snapshot.
  stop_grace_period: 5m
  cap_drop: [ALL]
  environment:
    # A replica serves nobody while it looks up the name of a lost master.
    RES_OPTIONS: timeout:1 attempts:1
  restart: unless-stopped
  depends_on: *credentials

# The volume `backup` has the encryption key and, unless the location is an s3:// URL, the backup itself.
x-backup-location: &location ${UNDERMOON_BACKUP_LOCATION:-/var/lib/undermoon/demo}
x-backup-environment: &backup-environment
  <<: *environment
  UNDERMOON_BACKUP_KEY_FILE: /var/lib/undermoon/key
  # Variables without a value are passed through from your shell.
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_SESSION_TOKEN:
  AWS_REGION:
  AWS_ENDPOINT_URL:

services:
  # Generates the passwords, the broker token and etcd's certificate, unless they exist. The proxies get only the
  # passwords, and the Redis servers only their own.
  credentials:
    image: ${UNDERMOON_IMAGE:-localhost/undermoon:0.3}
    user: root
    read_only: true
    cap_drop: [ALL]
    volumes:
      - credentials:/credentials
      - etcd-credentials:/etcd-credentials
      - proxy-credentials:/proxy-credentials
      - redis-credentials:/redis-credentials
    command:
      - sh
      - -euc
      - |
        cd /etcd-credentials
        if [ ! -s etcd.crt ]; then
          openssl ecparam -name prime256v1 -genkey -noout > etcd.key
          openssl req -new -x509 -key etcd.key -days 3650 -subj /CN=etcd -addext extendedKeyUsage=serverAuth,clientAuth \
            -addext subjectAltName=DNS:etcd-a,DNS:etcd-b,DNS:etcd-c,IP:127.0.0.1 > etcd.crt.new
          mv etcd.crt.new etcd.crt
        fi
        cd /credentials
        for name in password control-password redis-password broker-token; do
          [ -s $$name ] || node -p "crypto.randomBytes(24).toString('hex')" > $$name
        done
        for name in password control-password redis-password; do
          cp $$name /proxy-credentials/$$name.new
          mv /proxy-credentials/$$name.new /proxy-credentials/$$name
        done
        sed 's/.*/requirepass &\nmasterauth &/;q' redis-password > /redis-credentials/redis.conf.new
        undermoon machine settings >> /redis-credentials/redis.conf.new
        mv /redis-credentials/redis.conf.new /redis-credentials/redis.conf
        undermoon machine wrapper > /redis-credentials/redis-wrapper.sh.new
        mv /redis-credentials/redis-wrapper.sh.new /redis-credentials/redis-wrapper.sh

  # Runs at every `up`: registers new hosts, creates the cluster if it does not exist, and waits until it is healthy.
  # A proxy's replica port is 100 above its cluster port.
  setup:
    <<: *undermoon
    restart: 'no'
    environment:
      <<: *environment
      PROXIES: proxy-a:7001 proxy-b:7002 proxy-c:7003
    command:
      - bash
      - -c
      - |
        trap 'exit 143' TERM
        create() {
          registered=$$(undermoon proxy list --json) || return
          for proxy in $$PROXIES; do
            name=$${proxy#proxy-} name=$${name%:*}
            [[ $$registered == *\"$$proxy\"* ]] ||
              undermoon proxy add $$proxy --cluster demo --host host-$$name --redis redis-$$name:6379,redis-$$name:6380 \
                --replica-address proxy-$$name:$$(($${proxy#*:} + 100)) || return
          done
          [[ $$registered == *'"cluster":"demo"'* ]] ||
            undermoon cluster create demo --shards 3
        }
        is_healthy() { [[ $$(undermoon status --json) == *'"isHealthy":true'* ]]; }
        retry() { ((SECONDS < 180)) && sleep 1; }
        until create; do retry || exit; done
        # The pause lets the health checks catch up: `up --wait` fails at once if one still says "unhealthy".
        until is_healthy && { sleep 10 & wait; } && is_healthy; do retry || exec undermoon status; done
  # Does nothing. `up --wait` waits for the exit code of `setup` only if a service depends on it.
  ready:
    <<: *undermoon
    depends_on: &setup
      setup: { condition: service_completed_successfully }
    volumes: []
    network_mode: none
    command: sleep infinity
    stop_signal: SIGKILL

  proxy-a:
    <<: *proxy
    command: undermoon-proxy --address 0.0.0.0:7001 --announce-address proxy-a:7001 --standalone-address 0.0.0.0:7004 --reader-address 0.0.0.0:7007 --sentinel-address 0.0.0.0:26379 --replica-address 0.0.0.0:7101 --announce-replica-address proxy-a:7101
    ports:
      [
        127.0.0.1:7001:7001,
        127.0.0.1:7004:7004,
        127.0.0.1:7007:7007,
        127.0.0.1:26379:26379,
        127.0.0.1:7101:7101,
      ]
  redis-a:
    <<: *redis
    volumes: [redis-a:/data, redis-credentials:/credentials:ro]
  control-a:
    <<: *control
    volumes:
      - control-a:/var/lib/undermoon
      - credentials:/credentials:ro
      - etcd-credentials:/etcd-credentials:ro
    command:
      - undermoon-broker $$BROKER_FLAGS --advertise-address control-a:7799
      - undermoon-coordinator --metrics-address 0.0.0.0:9699 --reporter-id control-a --broker-address control-a:7799,control-b:7799,control-c:7799
  etcd-a:
    <<: *etcd
    command: etcd --name a --advertise-client-urls https://etcd-a:2379 --initial-advertise-peer-urls https://etcd-a:2380
    volumes: [etcd-a:/data, etcd-credentials:/etcd-credentials:ro]

  proxy-b:
    <<: *proxy
    command: undermoon-proxy --address 0.0.0.0:7002 --announce-address proxy-b:7002 --standalone-address 0.0.0.0:7005 --reader-address 0.0.0.0:7008 --sentinel-address 0.0.0.0:26380 --replica-address 0.0.0.0:7102 --announce-replica-address proxy-b:7102
    ports:
      [
        127.0.0.1:7002:7002,
        127.0.0.1:7005:7005,
        127.0.0.1:7008:7008,
        127.0.0.1:26380:26380,
        127.0.0.1:7102:7102,
      ]
  redis-b:
    <<: *redis
    volumes: [redis-b:/data, redis-credentials:/credentials:ro]
  control-b:
    <<: *control
    volumes:
      - control-b:/var/lib/undermoon
      - credentials:/credentials:ro
      - etcd-credentials:/etcd-credentials:ro
    command:
      - undermoon-broker $$BROKER_FLAGS --advertise-address control-b:7799
      - undermoon-coordinator --metrics-address 0.0.0.0:9699 --reporter-id control-b --broker-address control-b:7799,control-c:7799,control-a:7799
  etcd-b:
    <<: *etcd
    command: etcd --name b --advertise-client-urls https://etcd-b:2379 --initial-advertise-peer-urls https://etcd-b:2380
    volumes: [etcd-b:/data, etcd-credentials:/etcd-credentials:ro]

  proxy-c:
    <<: *proxy
    command: undermoon-proxy --address 0.0.0.0:7003 --announce-address proxy-c:7003 --standalone-address 0.0.0.0:7006 --reader-address 0.0.0.0:7009 --sentinel-address 0.0.0.0:26381 --replica-address 0.0.0.0:7103 --announce-replica-address proxy-c:7103
    ports:
      [
        127.0.0.1:7003:7003,
        127.0.0.1:7006:7006,
        127.0.0.1:7009:7009,
        127.0.0.1:26381:26381,
        127.0.0.1:7103:7103,
      ]
  redis-c:
    <<: *redis
    volumes: [redis-c:/data, redis-credentials:/credentials:ro]
  control-c:
    <<: *control
    volumes:
      - control-c:/var/lib/undermoon
      - credentials:/credentials:ro
      - etcd-credentials:/etcd-credentials:ro
    command:
      - undermoon-broker $$BROKER_FLAGS --advertise-address control-c:7799
      - undermoon-coordinator --metrics-address 0.0.0.0:9699 --reporter-id control-c --broker-address control-c:7799,control-a:7799,control-b:7799
    ports: [127.0.0.1:7799:7799]
  etcd-c:
    <<: *etcd
    command: etcd --name c --advertise-client-urls https://etcd-c:2379 --initial-advertise-peer-urls https://etcd-c:2380
    volumes: [etcd-c:/data, etcd-credentials:/etcd-credentials:ro]

  # Prepares the key and the location, and gives the archiver only the credentials that it needs.
  backup-init:
    <<: *undermoon
    profiles: [backup]
    restart: 'no'
    depends_on: *setup
    environment: *backup-environment
    volumes: [credentials:/credentials:ro, backup-credentials:/home/node, backup:/var/lib/undermoon]
    command:
      - sh
      - -euc
      - |
        cd /home/node
        cp /credentials/redis-password .
        if [ ! -s broker-token ]; then
          undermoon token revoke archiver 2> /dev/null || true
          undermoon token create archiver --role backup --clusters demo > broker-token
        fi
        exec undermoon backup init demo "$$1" --force
      - backup-init
      - *location
  backup:
    <<: *undermoon
    profiles: [backup]
    depends_on:
      backup-init: { condition: service_completed_successfully }
    environment:
      <<: *backup-environment
      UNDERMOON_CONTROL_PASSWORD_FILE: ''
    volumes: [backup-credentials:/credentials:ro, backup:/var/lib/undermoon]
    command:
      [
        undermoon,
        backup,
        run,
        demo,
        *location,
        --keep,
        '${UNDERMOON_BACKUP_KEEP:-7d}',
        --snapshot-from,
        '${UNDERMOON_BACKUP_SNAPSHOT_FROM:-auto}',
      ]

  # `docker compose run --rm restore [flags]` replays the backup on the scratch server and imports the result.
  restore:
    <<: *undermoon
    profiles: [restore]
    restart: 'no'
    depends_on: [scratch]
    network_mode: service:scratch
    environment: *backup-environment
    volumes: [credentials:/credentials:ro, backup:/var/lib/undermoon:ro, scratch:/tmp]
    entrypoint: [undermoon, backup, restore, *location, demo, --scratch, /tmp]
  scratch:
    image: ${REDIS_IMAGE:-docker.io/valkey/valkey:9.1}
    profiles: [restore]
    # The user of the undermoon image, which must be able to open the socket and the files.
    user: '1000:1000'
    read_only: true
    cap_drop: [ALL]
    volumes: [scratch:/tmp]
    command: valkey-server --port 0 --unixsocket /tmp/scratch.sock --unixsocketperm 660 --dir /tmp --save "" --databases 10001 --enable-debug-command yes

networks:
  default: {}
  metadata: { internal: true }

volumes:
  credentials:
  etcd-credentials:
  proxy-credentials:
  redis-credentials:
  control-a:
  control-b:
  control-c:
  etcd-a:
  etcd-b:
  etcd-c:
  redis-a:
  redis-b:
  redis-c:
  backup-credentials:
  scratch:
  # An external volume survives `docker compose down --volumes`.
  backup: { external: true, name: '${UNDERMOON_BACKUP_VOLUME:-undermoon-backup}' }
