# One image for all commands: undermoon, undermoon-proxy, undermoon-broker, undermoon-coordinator and undermoon-operator.
# `npm run image` packs them, with the dependencies of the lockfile, into .release/image/ and builds this image.
ARG NODE_IMAGE=docker.io/library/node:26-trixie-slim

FROM ${NODE_IMAGE}
# compose.yaml generates etcd's certificate with OpenSSL.
RUN apt-get update && apt-get install --yes --no-install-recommends openssl && rm -rf /var/lib/apt/lists/*
ARG VERSION=0.0.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="undermoon" \
  org.opencontainers.image.description="Turns standalone Redis or Valkey servers into a Redis Cluster." \
  org.opencontainers.image.licenses="Apache-2.0" \
  org.opencontainers.image.version="${VERSION}" \
  org.opencontainers.image.revision="${REVISION}"
ADD .release/image/undermoon.tar /opt/
ENV NODE_ENV=production PATH=/opt/undermoon/node_modules/.bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# Directory for the broker's metadata and audit log. Nothing else is written, so the root file system can be read-only.
RUN install -d -o node -g node /var/lib/undermoon
WORKDIR /var/lib/undermoon
# The user node. Kubernetes can verify runAsNonRoot only for a numeric ID.
USER 1000:1000
CMD ["undermoon", "--help"]
