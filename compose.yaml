# One throw-away node for development and tests: `docker compose up --wait` (docs/operations/containers.md).
# Its tokens outrank an older cluster's tokens, so never use it with a database that others share.
services:
  fencelock:
    build: .
    command: --node-id 1 --peer 1=localhost:3363 --bootstrap
    environment:
      FENCELOCK_TRUSTED_NETWORK: "yes"
    stop_grace_period: 30s # in a cluster, a node takes up to 20 s to hand its clients over
    ports: # only on the loopback address, because this node lets every client do everything
      - "127.0.0.1:3362:3362"
      - "127.0.0.1:3364:3364"
    healthcheck:
      test: [CMD, fencelock, ls, --endpoints, "127.0.0.1:3362"]
      interval: 2s
      retries: 15
