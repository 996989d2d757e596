# The image for `duress campaign submit --engine kubernetes`. Build it in a directory that contains the binary:
#
#   cp "$(command -v duress)" .
#   docker build --file examples/campaigns/Dockerfile --tag REGISTRY/duress:TAG .
#
# Binaries from `cargo xtask dist` are static. A binary from `cargo install` needs a base image with a C library at least as new as the
# build machine's.
FROM debian:bookworm-slim

# To test real programs, install them here. Scenarios and results stay on the shared volume.
# RUN apt-get update && apt-get install -y --no-install-recommends redis-server && rm -rf /var/lib/apt/lists/*

COPY duress /usr/local/bin/duress
ENTRYPOINT ["duress"]
