# Three members of etcd with volumes, a disruption budget, and Services for all members and for each.
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Service, metadata: { name: etcd }, spec: { clusterIP: None, publishNotReadyAddresses: true, selector: { app: etcd }, ports: [{ port: 2379 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: etcd-client }, spec: { selector: { app: etcd }, ports: [{ port: 2379 }] } }
  - { apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: { name: etcd }, spec: { minAvailable: 2, selector: { matchLabels: { app: etcd } } } }
  - { apiVersion: v1, kind: Service, metadata: { name: member-0 }, spec: { publishNotReadyAddresses: true, selector: { statefulset.kubernetes.io/pod-name: etcd-0 }, ports: [{ port: 2379 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: member-1 }, spec: { publishNotReadyAddresses: true, selector: { statefulset.kubernetes.io/pod-name: etcd-1 }, ports: [{ port: 2379 }] } }
  - { apiVersion: v1, kind: Service, metadata: { name: member-2 }, spec: { publishNotReadyAddresses: true, selector: { statefulset.kubernetes.io/pod-name: etcd-2 }, ports: [{ port: 2379 }] } }
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: { name: etcd }
    spec:
      serviceName: etcd
      replicas: 3
      podManagementPolicy: Parallel
      selector: { matchLabels: { app: etcd } }
      volumeClaimTemplates: [{ metadata: { name: data }, spec: { storageClassName: $NAMESPACE, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }]
      template:
        metadata: { labels: { app: etcd } }
        spec:
          enableServiceLinks: false
          containers:
            - name: etcd
              image: $IMAGE
              env: [{ name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
              command:
                - etcd
                - --name=$(POD)
                - --data-dir=/data/etcd
                - --listen-client-urls=http://0.0.0.0:2379
                - --listen-peer-urls=http://0.0.0.0:2380
                - --advertise-client-urls=http://$(POD).etcd:2379
                - --initial-advertise-peer-urls=http://$(POD).etcd:2380
                - --initial-cluster=etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380
              resources: { requests: { cpu: 100m } }
              readinessProbe: { httpGet: { path: /health, port: 2379 }, periodSeconds: 2 }
              volumeMounts: [{ name: data, mountPath: /data }]
