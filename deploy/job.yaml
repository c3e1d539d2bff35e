# Searches in four pods. Set the image, the system and the volume claim: see docs/guide/ci.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: rashomon
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # A verdict is no reason to start a pod again. A failed shard fails the job, after the others have ended.
  backoffLimitPerIndex: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          image: registry.example/your-tests
          command: [rashomon-explore]
          env:
            - { name: SYSTEM, value: kv.toml }
            - { name: BUDGET, value: 10m }
            - { name: SHARDS, value: "4" } # The same as `completions`.
            - { name: OUT, value: /results }
          # For network namespaces and /dev/net/tun.
          securityContext: { privileged: true }
          resources:
            requests: { cpu: "2", memory: 1Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: results }
