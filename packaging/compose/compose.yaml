# Three nodes on one machine, and a service with labels for "agent announce --docker". See docs/operations/containers.md.
name: grapevine

x-node: &node
  image: ${IMAGE:-grapevine:latest}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node stops after the grace period of 5 seconds, and at most 45 more seconds for requests in progress.
  stop_grace_period: 60s
  restart: unless-stopped

# The first node founds the cluster, and the others join it. AGENT_JOIN contains the first node's name, because its
# address can change.
x-joining: &joining
  <<: *node
  environment: {AGENT_JOIN: "node-1:7946", AGENT_TOKEN_FILE: /run/secrets/join}
  secrets: [join]

services:
  node-1:
    <<: *node
    hostname: node-1
    ports: ["8081:8080"]
    volumes: ["data-1:/data"]
  node-2:
    <<: *joining
    hostname: node-2
    ports: ["8082:8080"]
    volumes: ["data-2:/data"]
  node-3:
    <<: *joining
    hostname: node-3
    ports: ["8083:8080"]
    volumes: ["data-3:/data"]

  # Announces the containers of this machine to node-1. Access to Docker's socket is as powerful as root on the host.
  announce:
    image: ${IMAGE:-grapevine:latest}
    command: [announce, --docker, --docker-network, grapevine_default]
    user: "0:0"
    read_only: true
    restart: unless-stopped
    healthcheck: {disable: true}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "data-1:/data"]

  shop:
    image: nginx:alpine
    labels:
      grapevine.path: /shop/{**rest}
      grapevine.path-remove-prefix: /shop

secrets:
  join: {file: join}

volumes:
  data-1:
  data-2:
  data-3:
