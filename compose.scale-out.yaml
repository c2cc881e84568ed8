# A fourth host for compose.yaml. Copy this file to compose.override.yaml, which every Compose command then reads.
# See docs/guides/docker.md#scale-out.
services:
  setup:
    environment:
      PROXIES: proxy-a:7001 proxy-b:7002 proxy-c:7003 proxy-d:7010

  proxy-d:
    extends: { file: compose.yaml, service: proxy-a }
    command: undermoon-proxy --address 0.0.0.0:7010 --announce-address proxy-d:7010 --standalone-address 0.0.0.0:7011 --reader-address 0.0.0.0:7012 --sentinel-address 0.0.0.0:26382 --replica-address 0.0.0.0:7110 --announce-replica-address proxy-d:7110
    ports: !override
      - 127.0.0.1:7010:7010
      - 127.0.0.1:7011:7011
      - 127.0.0.1:7012:7012
      - 127.0.0.1:26382:26382
      - 127.0.0.1:7110:7110
  redis-d:
    extends: { file: compose.yaml, service: redis-a }
    volumes: !override [redis-d:/data, redis-credentials:/credentials:ro]

volumes:
  redis-d:
