# A Redis primary without a volume, and a replica. Neither server is process 1, and the primary changes its user.
apiVersion: v1
kind: Service
metadata: { name: primary }
spec: { selector: { app: primary }, ports: [{ port: 6379 }] }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: primary }
spec:
  selector: { matchLabels: { app: primary } }
  updateStrategy: { type: OnDelete }
  template:
    metadata: { labels: { app: primary } }
    spec:
      shareProcessNamespace: true
      containers:
        - { name: sidecar, image: $IMAGE, command: [sleep, infinity] }
        - name: redis
          image: $IMAGE
          workingDir: /tmp
          command: [setpriv, --reuid=999, --regid=998, --clear-groups, redis-server, --protected-mode, "no", --appendonly, "yes"]
          resources: { requests: { cpu: 100m } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: replica }
spec:
  selector: { matchLabels: { app: replica } }
  template:
    metadata: { labels: { app: replica } }
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: redis
          image: $IMAGE
          workingDir: /tmp
          command: [sh, -c, "redis-server --protected-mode no --replicaof primary 6379; exit 1"]
          resources: { requests: { cpu: 100m } }
