# Three members that Docker runs, for hosts.toml.
x-member: &member
  image: rashomon-ci:one
  command: >-
    sh -c 'exec etcd --name $$HOSTNAME --data-dir /data/etcd
    --initial-cluster db1=http://db1:2380,db2=http://db2:2380,db3=http://db3:2380
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$HOSTNAME:2380
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$HOSTNAME:2379'
services:
  db1: { <<: *member, hostname: db1, ports: ["127.88.0.1:23790:2379"] }
  db2: { <<: *member, hostname: db2, ports: ["127.88.0.2:23790:2379"] }
  db3: { <<: *member, hostname: db3, ports: ["127.88.0.3:23790:2379"] }
