services:
  api:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 api.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    ports: ["8000:8000"]
    depends_on:
      redis: {condition: service_healthy}
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  worker:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 worker.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    environment: [FIXED]
    depends_on:
      redis: {condition: service_healthy}
  redis:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no
    volumes: ["redis:/data"]
    restart: unless-stopped
    healthcheck:
      test: redis-cli ping
      interval: 2s
  tests:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 -m unittest
    volumes: [".:/app:ro"]
    profiles: [test]
    depends_on:
      api: {condition: service_healthy}
  audit:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 audit.py
    volumes: [".:/app:ro"]
    profiles: [test]
    depends_on:
      redis: {condition: service_healthy}
volumes:
  redis:
