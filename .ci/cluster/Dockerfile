# The images of the test cluster. The context is a folder with the program that the target copies.
FROM debian:trixie-slim AS packages
RUN apt-get update && apt-get install -y --no-install-recommends \
    catatonit curl etcd-server iproute2 nftables openssh-client openssh-server procps python3 redis-server && \
    apt-get clean && rm -rf /var/lib/apt/lists/*

FROM scratch AS pause
COPY --from=packages /usr/bin/catatonit /pause
ENTRYPOINT ["/pause", "-P"]

FROM packages AS node
RUN apt-get update && apt-get install -y --no-install-recommends \
    containerd containernetworking-plugins mount runc

# The systems under test. `cluster image` adds Rashomon as one more layer.
FROM packages AS tools
COPY kubectl /usr/local/bin/
