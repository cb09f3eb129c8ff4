# A trial cluster of three nodes on one machine: podman compose --file deploy/compose.yaml up
# Clients connect to ports 8001 to 8003: export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
x-node: &node
  image: paxbank
  # Docker would otherwise ask a public registry for this name.
  pull_policy: never
  command: node
  restart: on-failure
  stop_grace_period: 15s

x-settings: &settings
  PAXBANK_NODE_PEER_LISTEN: 0.0.0.0:7001
  # The nodes have no TLS, which is safe only because their ports are published on loopback. Such ports are private
  # only with Podman, or with Docker 28 or newer.
  PAXBANK_NODE_ACCEPT_OPEN_ACCESS: "true"
  PAXBANK_NODE_STORE: redb:/var/lib/paxbank
  # If you change the store to Redis, this keeps the node's index on its volume.
  TMPDIR: /var/lib/paxbank

services:
  a:
    <<: *node
    # Only this service builds the image, because parallel builds of one name can fail.
    build: { context: .., dockerfile: deploy/Containerfile }
    pull_policy: build
    environment:
      <<: *settings
      PAXBANK_NODE_ID: A
      PAXBANK_NODE_PEERS: B=b:7001,C=c:7001
      PAXBANK_NODE_CLIENT_LISTEN: 0.0.0.0:8001
      PAXBANK_NODE_CLIENT_ADVERTISE: 127.0.0.1:8001
    ports: ["127.0.0.1:8001:8001"]
    volumes: ["a:/var/lib/paxbank"]
  b:
    <<: *node
    depends_on: [a]
    environment:
      <<: *settings
      PAXBANK_NODE_ID: B
      PAXBANK_NODE_PEERS: A=a:7001,C=c:7001
      PAXBANK_NODE_CLIENT_LISTEN: 0.0.0.0:8002
      PAXBANK_NODE_CLIENT_ADVERTISE: 127.0.0.1:8002
    ports: ["127.0.0.1:8002:8002"]
    volumes: ["b:/var/lib/paxbank"]
  c:
    <<: *node
    depends_on: [a]
    environment:
      <<: *settings
      PAXBANK_NODE_ID: C
      PAXBANK_NODE_PEERS: A=a:7001,B=b:7001
      PAXBANK_NODE_CLIENT_LISTEN: 0.0.0.0:8003
      PAXBANK_NODE_CLIENT_ADVERTISE: 127.0.0.1:8003
    ports: ["127.0.0.1:8003:8003"]
    volumes: ["c:/var/lib/paxbank"]

volumes: { a: {}, b: {}, c: {} }
