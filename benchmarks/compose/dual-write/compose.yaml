x-app: &app
  image: ${IMAGE:-duress-benchmark}
  pull_policy: never
  volumes: [".:/app:ro"]
  environment: [FIXED]
  restart: unless-stopped
services:
  api:
    <<: *app
    command: python3 api.py
    ports: ["8000:8000"]
    depends_on:
      db: {condition: service_healthy}
      redis: {condition: service_healthy}
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  shipper:
    <<: *app
    command: python3 shipper.py
    depends_on:
      api: {condition: service_healthy}
  db:
    <<: *app
    command: start-postgres
    user: postgres
    volumes: ["db:/data"]
    stop_signal: SIGINT
    healthcheck:
      test: pg_isready -h localhost
      interval: 2s
      retries: 30
  redis:
    <<: *app
    command: redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no
    volumes: ["redis:/data"]
    healthcheck:
      test: redis-cli ping
      interval: 2s
  tests:
    <<: *app
    command: python3 -m unittest
    restart: "no"
    profiles: [test]
    depends_on:
      api: {condition: service_healthy}
volumes:
  db:
  redis:
