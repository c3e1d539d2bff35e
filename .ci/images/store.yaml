# The store of store.toml as a project.
services:
  node:
    image: rashomon-ci:one
    volumes: ["./store.py:/store.py:ro"]
