# Five stores, for comparing start times.
services:
  node:
    image: rashomon-ci:one
    command: python3 /store.py 0.0.0.0 /data
    healthcheck: { test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"], interval: 200ms, retries: 300 }
    deploy: { replicas: 5 }
