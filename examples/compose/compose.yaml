x-app: &app
  build: { context: ., target: app }
  environment: { PGHOST: db, PGUSER: postgres, PGPASSWORD: "${DB_PASSWORD}" }

services:
  nginx:
    build: { context: ., target: nginx }
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    ports: ["127.0.0.1:${PORT:-8080}:80"]
    depends_on: [app]
  app:
    <<: *app
    command: python3 shop.py serve
    deploy: { replicas: 2 }
    depends_on: &ready
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_started }
  worker:
    <<: *app
    command: python3 shop.py work
    depends_on: *ready
  migrate:
    <<: *app
    command: python3 shop.py migrate
    depends_on:
      db: { condition: service_healthy }
  db:
    build: { context: ., target: db }
    environment: { PASSWORD: "${DB_PASSWORD}" }
    volumes: ["data:/var/lib/postgresql"]
    healthcheck: { test: pg_isready -h db, interval: 1s, retries: 30 }
    restart: always
  redis:
    build: { context: ., target: redis }

volumes:
  data:
