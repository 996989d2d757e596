# A correct project of six services: orders in PostgreSQL, and jobs for their invoices in Redis.
x-common: &common
  image: ${IMAGE:-duress-benchmark}
  pull_policy: never
services:
  proxy:
    <<: *common
    command: nginx -e stderr -g 'daemon off;'
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    ports: ["80"]
    depends_on:
      api: {condition: service_healthy}
  api:
    <<: *common
    command: python3 api.py
    volumes: [".:/app:ro"]
    networks: {default: {ipv4_address: 172.28.0.50}}
    depends_on:
      migrate: {condition: service_completed_successfully}
      redis: {condition: service_healthy}
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  worker:
    <<: *common
    command: python3 worker.py
    volumes: [".:/app:ro"]
    depends_on:
      api: {condition: service_healthy}
  db:
    <<: *common
    command: start-postgres
    user: postgres
    volumes: ["db:/data"]
    stop_signal: SIGINT
    healthcheck:
      test: pg_isready -h localhost
      interval: 2s
      retries: 30
  redis:
    <<: *common
    command: redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no
    volumes: ["redis:/data"]
    healthcheck:
      test: redis-cli ping
      interval: 2s
  migrate:
    <<: *common
    command: python3 migrate.py
    volumes: [".:/app:ro"]
    depends_on:
      db: {condition: service_healthy}
  tests:
    <<: *common
    command: python3 -m unittest
    volumes: [".:/app:ro"]
    profiles: [test]
    depends_on: [proxy]
networks:
  default:
    ipam: {config: [{subnet: 172.28.0.0/24}]}
volumes:
  db:
  redis:
