# A base for an image with your program and its system file: see docs/guide/ci.md.
FROM rust:1.95-bookworm AS build
COPY . /sources
RUN sh /sources/deploy/install.sh /out

FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends e2fsprogs python3 && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/rashomon /usr/local/bin/rashomon
COPY deploy/explore.sh /usr/local/bin/rashomon-explore
WORKDIR /tests
CMD ["rashomon-explore"]
