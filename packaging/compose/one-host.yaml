name: gateway

services:
  gateway:
    image: ${IMAGE:-grapevine:latest}
    hostname: gateway
    environment: {AGENT_ADMIN: "0.0.0.0:8500"}
    ports: ["80:8080", "127.0.0.1:8500:8500"]
    volumes: ["data:/data"]
    read_only: true
    cap_drop: [ALL]
    stop_grace_period: 60s
    restart: unless-stopped

  # Access to Docker's socket is as powerful as root on the host, so the gateway doesn't get it.
  announce:
    image: ${IMAGE:-grapevine:latest}
    command: [announce, --docker, --docker-network, gateway_default]
    user: "0:0"
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "data:/data"]
    depends_on: [gateway]
    healthcheck: {disable: true}
    read_only: true
    restart: unless-stopped

  shop:
    image: nginx:alpine
    restart: unless-stopped
    labels:
      grapevine.path: /shop/{**rest}
      grapevine.path-remove-prefix: /shop

volumes:
  data:
