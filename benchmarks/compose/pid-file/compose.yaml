services:
  api:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 api.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    environment: [FIXED]
    ports: ["8000:8000"]
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  tests:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 -m unittest
    volumes: [".:/app:ro"]
    profiles: [test]
    depends_on:
      api: {condition: service_healthy}
