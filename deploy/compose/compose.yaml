# Three nodes on one machine, each in its own container. See README.md in this directory.
# The nodes share a kernel, a disk and a power supply, so use this only for evaluation. For production, see deploy/systemd.
name: quorate

x-common: &common
  image: ${QUORATE_IMAGE:-quorate}
  read_only: true
  user: "65532:65532"
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]

x-node: &node
  <<: *common
  restart: unless-stopped
  stop_grace_period: 60s
  ulimits:
    nofile: 65536
  depends_on:
    init:
      condition: service_completed_successfully
  healthcheck: &health
    test: [CMD, /usr/bin/quorate, health, --http, "127.0.0.1:7402"]
    interval: 5s
    timeout: 3s
    start_period: 60s
    retries: 3

services:
  # Generates the keys, certificates and configuration on the first run.
  init:
    <<: *common
    network_mode: none
    entrypoint: [/bin/sh, -ec]
    command:
      - |
        test -e cluster/client || quorate init --name compose.example/quorate --out cluster \
          --data-dir /var/lib/quorate/data --node 1=node-1 --node 2=node-2 --node 3=node-3
        install -D -m 0644 -t cluster/gateway cluster/client/authority.crt cluster/client/*.policy
    volumes:
      - cluster:/var/lib/quorate

  # Each node mounts only its own keys, read-only.
  node-1:
    <<: *node
    hostname: node-1
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402"]
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/node-1 } }
      - data-1:/var/lib/quorate

  node-2:
    <<: *node
    hostname: node-2
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402"]
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/node-2 } }
      - data-2:/var/lib/quorate

  node-3:
    <<: *node
    hostname: node-3
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402"]
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/node-3 } }
      - data-3:/var/lib/quorate

  # Runs client commands, for example: docker compose run --rm client put greeting hello
  client:
    <<: *common
    profiles: [client]
    command: [status]
    environment: &client-settings
      QUORATE_ENDPOINTS: https://node-1:7400,https://node-2:7400,https://node-3:7400
      QUORATE_POLICY: /etc/quorate/default.policy,/etc/quorate/_system.policy
      QUORATE_CACERT: /etc/quorate/authority.crt
      QUORATE_TRUST_DIR: /var/lib/quorate/trust
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/client } }
      - trust:/var/lib/quorate

  # The same with the operator certificate, for example to create API keys.
  admin:
    <<: *common
    profiles: [admin]
    command: [access, list]
    environment:
      <<: *client-settings
      QUORATE_CERT: /etc/operator/operator.crt
      QUORATE_CERT_KEY: /etc/operator/operator.key
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/client } }
      - { type: volume, source: cluster, target: /etc/operator, read_only: true, volume: { subpath: cluster/operator } }
      - trust:/var/lib/quorate

  # The JSON API over HTTP: docker compose --profile gateway up
  gateway:
    <<: *common
    profiles: [gateway]
    restart: unless-stopped
    stop_grace_period: 60s
    depends_on:
      init:
        condition: service_completed_successfully
    command: [gateway, --api, --listen, "0.0.0.0:7480", --insecure-http, --host, gateway]
    environment: *client-settings
    ports: ["127.0.0.1:7480:7480"]
    healthcheck:
      <<: *health
      test: [CMD, /usr/bin/quorate, health, --http, "127.0.0.1:7480"]
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/gateway } }
      - gateway-trust:/var/lib/quorate

  # A continuous backup, encrypted to the public key of age in BACKUP_RECIPIENT if that is set: docker compose --profile backup up
  backup:
    <<: *common
    profiles: [backup]
    restart: unless-stopped
    depends_on:
      init:
        condition: service_completed_successfully
    command: backup create --follow --out /var/lib/quorate/backup --listen 0.0.0.0:7470 ${BACKUP_RECIPIENT:+--recipient=$BACKUP_RECIPIENT}
    environment: *client-settings
    ports: ["127.0.0.1:7470:7470"]
    healthcheck:
      <<: *health
      test: [CMD, /usr/bin/quorate, health, --http, "127.0.0.1:7470"]
    volumes:
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/client } }
      - backup:/var/lib/quorate

  # Captures tables of a PostgreSQL database that runs elsewhere: docker compose --profile capture up
  capture:
    <<: *common
    profiles: [capture]
    restart: unless-stopped
    depends_on:
      init:
        condition: service_completed_successfully
    command: table capture --listen 0.0.0.0:7460 ${CAPTURE_OPTIONS:-}
    environment:
      <<: *client-settings
      QUORATE_API_KEY: ${CAPTURE_API_KEY:-}
      PGPASSWORD: ${CAPTURE_PASSWORD:-}
    ports: ["127.0.0.1:7460:7460"]
    healthcheck:
      <<: *health
      test: [CMD, /usr/bin/quorate, health, --http, "127.0.0.1:7460"]
    volumes:
      # Only the public files, because the client's key could also accept what the capture reports.
      - { type: volume, source: cluster, target: /etc/quorate, read_only: true, volume: { subpath: cluster/gateway } }
      - capture-trust:/var/lib/quorate

volumes:
  cluster:
  data-1:
  data-2:
  data-3:
  trust:
  gateway-trust:
  backup:
  capture-trust:
