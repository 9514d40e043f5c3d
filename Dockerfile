# "make image" builds this image. The build needs BuildKit, which Docker uses by default since version 23.
ARG GO_VERSION=1.27
FROM --platform=$BUILDPLATFORM golang:${GO_VERSION} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=devel TARGETARCH
RUN GOARCH=$TARGETARCH make build VERSION=$VERSION
RUN make notices ARCH=$TARGETARCH
RUN mkdir /data

# The image has no shell. The agent only writes to volumes, so the root file system can be read-only.
FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/share/doc/ca-certificates/copyright /usr/share/doc/ca-certificates/copyright
COPY --from=build /src/bin/agent /usr/bin/agent
COPY --from=build /src/bin/notices /usr/share/doc/grapevine
COPY --from=build --chown=65532:65532 --chmod=700 /data /data
# A new volume gets the owner of its mount point. packaging/compose shares these two between containers.
COPY --from=build --chown=65532:65532 --chmod=700 /data /voter-secret
COPY --from=build --chown=65532:65532 --chmod=700 /data /edge-token
ENV PATH=/usr/bin AGENT_DATA_DIR=/data AGENT_ADDR=unix:///data/agent.sock AGENT_GOSSIP=0.0.0.0:7946
USER 65532:65532
VOLUME /data
EXPOSE 8080 7946/tcp 7946/udp
HEALTHCHECK --interval=10s --start-period=1m CMD ["agent", "status", "--ready"]
ENTRYPOINT ["agent"]
CMD ["run"]
