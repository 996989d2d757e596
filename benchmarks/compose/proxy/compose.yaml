services:
  proxy:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: nginx -e stderr -g 'daemon off;'
    volumes: ["./nginx${FIXED:+-fixed}.conf:/etc/nginx/nginx.conf:ro"]
    restart: unless-stopped
    ports: ["8080:80"]
    depends_on:
      api: {condition: service_healthy}
  api:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 api.py
    volumes: [".:/app:ro"]
    restart: unless-stopped
    healthcheck:
      test: curl -fs http://localhost:8000/health
      interval: 2s
      timeout: 2s
      retries: 10
  e2e-tests:
    image: ${IMAGE:-duress-benchmark}
    pull_policy: never
    command: python3 -m unittest
    volumes: [".:/app:ro"]
    profiles: [test]
    depends_on: [proxy]
