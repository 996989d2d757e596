services:
  shop:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 shop.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    environment: [FIXED]
    ports: ["8000:8000"]
    depends_on:
      settings: {condition: service_healthy}
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  settings:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 settings.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    ports: ["8001:8000"]
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
