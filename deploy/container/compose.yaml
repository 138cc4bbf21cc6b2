# A global control plane, a zone and a gateway in one container. The gateway serves the resources in ./resources, and
# applies them as they are saved. Backends that you add to this file are reachable by their service name.
#
#   mkdir resources
#   docker compose up --detach    # the first run compiles Torii
#   docker compose exec torii torii status
name: torii

services:
  torii:
    image: localhost/torii-dp
    pull_policy: never
    build:
      context: ../..
      dockerfile: deploy/container/Containerfile
      target: torii-dp
    # For one application without files, replace `-f DIR` with `--from shop.example.com --to app:3000`.
    command: run --data-dir /var/lib/torii/run -f /etc/torii/resources
    environment:
      TORII_CONFIG: /var/lib/torii/run/context.yaml
    ports:
      - "80:80"
      - "443:443"
    volumes:
      - data:/var/lib/torii
      - ./resources:/etc/torii/resources:ro
    healthcheck:
      test: [CMD, torii, status, --check]
      start_period: 1m
    restart: unless-stopped
    # Long enough to drain the gateway.
    stop_grace_period: 90s
    init: true
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Lets the image's user listen on ports 80 and 443. `cap_add` has no effect on a user other than root.
    sysctls:
      net.ipv4.ip_unprivileged_port_start: 0

volumes:
  data:
