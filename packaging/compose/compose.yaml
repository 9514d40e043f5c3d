# Three voters and an edge on one machine, and a service with labels for "agent announce --docker".
# See docs/operations/containers.md.
name: grapevine

x-node: &node
  image: ${IMAGE:-grapevine:latest}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node stops after the grace period of 5 seconds, and at most 45 more seconds for requests in progress.
  stop_grace_period: 60s
  restart: unless-stopped

# The first voter generates the secret in the volume voter-secret. All keep a short-lived join token in edge-token.
x-voter: &voter
  <<: *node
  environment:
    AGENT_BOOTSTRAP_EXPECT: "3"
    AGENT_JOIN: &voters "node-1:7946,node-2:7946,node-3:7946"
    AGENT_KEEP_SECRET: file:/voter-secret/secret
    AGENT_KEEP_EDGE_TOKEN: file:/edge-token/token

# Announces the containers of this machine. Access to Docker's socket is as powerful as root on the host.
x-announcer: &announcer
  image: ${IMAGE:-grapevine:latest}
  command: [announce, --docker, --docker-network, grapevine_default]
  user: "0:0"
  read_only: true
  restart: unless-stopped
  healthcheck: {disable: true}
  depends_on: [node-1, node-2, node-3] # so that it stops before them

services:
  node-1:
    <<: *voter
    build: ../.. # for all services, if the image is missing
    hostname: node-1
    ports: ["8081:8080"]
    volumes: ["data-1:/data", "voter-secret:/voter-secret", "edge-token:/edge-token"]
  node-2:
    <<: *voter
    hostname: node-2
    ports: ["8082:8080"]
    volumes: ["data-2:/data", "voter-secret:/voter-secret", "edge-token:/edge-token"]
  node-3:
    <<: *voter
    hostname: node-3
    ports: ["8083:8080"]
    volumes: ["data-3:/data", "voter-secret:/voter-secret", "edge-token:/edge-token"]

  # Serves requests and never votes. "docker compose up --scale edge=N" sets the number, which may be 0.
  edge:
    <<: *node
    environment: {AGENT_JOIN: *voters, AGENT_TOKEN_FILE: /edge-token/token, AGENT_LEAVE_ON_STOP: "true"}
    depends_on: # it must stop before the voters, because leaving needs a quorum
      node-1: {condition: service_healthy}
      node-2: {condition: service_started}
      node-3: {condition: service_started}
    ports: ["8080"]
    volumes: ["edge-token:/edge-token:ro"]

  # Both announce all containers, so either of them, or its node, can stop.
  announce:
    <<: *announcer
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "data-1:/data"]
  announce-2:
    <<: *announcer
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "data-2:/data"]

  shop:
    image: nginx:alpine
    labels:
      grapevine.path: /shop/{**rest}
      grapevine.path-remove-prefix: /shop

volumes:
  data-1:
  data-2:
  data-3:
  voter-secret:
  edge-token:
