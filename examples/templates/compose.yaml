# A ticket counter in Redis, with an Antithesis test template.
# Expected: invalid. By default Redis only takes snapshots, so after a crash it issues tickets again.
#
#   duress hunt examples/templates/compose.yaml --backend sim
#   APPENDONLY=yes duress hunt examples/templates/compose.yaml --backend sim

services:
  redis:
    image: ${REDIS_IMAGE:-redis:7}
    command: redis-server --appendonly ${APPENDONLY:-no} --appendfsync always --protected-mode no
    healthcheck: {test: redis-cli -e ping}
  client:
    image: ${REDIS_IMAGE:-redis:7}
    entrypoint: /opt/antithesis/test/v1/tickets/helper_start.sh
    volumes: ["./tickets:/opt/antithesis/test/v1/tickets:ro"]
    depends_on: {redis: {condition: service_healthy}}
