# Images in the style of the official ones: the entrypoint starts as root, prepares a volume, and changes its user.
FROM debian:trixie-slim AS one
RUN apt-get update && apt-get install -y --no-install-recommends etcd-server etcd-client python3 && mkdir /layer && chown etcd: /layer
COPY images/entrypoint programs/store.py /
VOLUME /data
HEALTHCHECK CMD etcdctl endpoint health
ENTRYPOINT ["/entrypoint"]

FROM one AS two
ENV ETCD_HEARTBEAT_INTERVAL=90
