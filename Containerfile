# Rashomon in a container, also as a base for an image with your program: see docs/guide/containers.md.
ARG BUILDER=rust:1.100-trixie
ARG BASE=debian:trixie-slim

FROM $BUILDER AS build
COPY . /sources
RUN sh /sources/deploy/install.sh /out

FROM $BASE
# The clients of Docker build and export the images of a project, through the socket of the engine.
# Git tells which files of a project must stay out of the results.
# kubectl observes `pods`, and injects their faults.
RUN apt-get update && apt-get install -y --no-install-recommends \
    curl docker-buildx docker-cli docker-compose e2fsprogs git kubectl python3 && \
    rm -rf /var/lib/apt/lists/*
COPY --from=build /out/rashomon /usr/local/bin/rashomon
COPY --from=build /sources/LICENSE /out/LICENSE-* /usr/share/doc/rashomon/
COPY examples /usr/local/share/rashomon/examples
COPY deploy /usr/local/share/rashomon/deploy
COPY deploy/explore.sh /usr/local/bin/rashomon-explore
WORKDIR /tests
CMD ["rashomon-explore"]
