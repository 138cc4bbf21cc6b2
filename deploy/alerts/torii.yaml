# Prometheus alerting rules for Torii. Add this file to `rule_files`.
# When an alert fires, run `torii status` to see the affected resource or proxy, the cause and the fix.
groups:
  - name: torii
    rules:
      # A target counts as Torii's if its job says so, or if it had Torii's metrics within the last day.
      - alert: ToriiControlPlaneDown
        expr: >-
          up{job=~".*torii.*"} == 0
          or (up == 0 and on (job, instance) last_over_time(torii_store_disk_full[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The control plane at {{ $labels.instance }} does not respond'
      # Service discovery drops the target of a deleted pod or host, and `up` with it.
      - alert: ToriiControlPlaneMissing
        expr: >-
          (group by (role, zone) (last_over_time(torii_store_disk_full[1d])) unless group by (role, zone) (torii_store_disk_full))
          or absent(last_over_time(torii_store_disk_full[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'No {{ with $labels.role }}{{ . }} {{ end }}control plane {{ with $labels.zone }}of {{ . }} {{ end }}reports metrics'
      - alert: ToriiBackupOld
        expr: time() - max by (job, namespace) (torii_last_backup_timestamp_seconds) > 25 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The global control plane has had no backup for more than a day'
      - alert: ToriiProxyDisconnected
        expr: sum by (zone) (torii_zone_proxies{state="disconnected"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} expected proxies in zone {{ $labels.zone }} are disconnected'
      - alert: ToriiOutage
        expr: max by (role, zone, category, code) (torii_problems{severity="error"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'A {{ $labels.role }} control plane reports {{ $value }} errors with the code {{ $labels.code }}'
      - alert: ToriiGatewayErrors
        expr: >-
          sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total{outcome=~"server_error|failed"}[5m]))
          / sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.05
          and sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of gateway {{ $labels.gateway }} in zone {{ $labels.zone }} fail'
      - alert: ToriiRouteFailing
        expr: >-
          sum by (zone, mesh, gateway, route_kind, route) (rate(torii_gateway_requests_total{outcome=~"server_error|failed", route!=""}[5m]))
          / sum by (zone, mesh, gateway, route_kind, route) (rate(torii_gateway_requests_total[5m])) > 0.5
          and sum by (zone, mesh, gateway, route_kind, route) (rate(torii_gateway_requests_total[5m])) > 0.02
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of route {{ $labels.route }} on gateway {{ $labels.gateway }} in zone {{ $labels.zone }} fail'
      - alert: ToriiGatewayNoRoute
        expr: >-
          sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total{outcome="no_route"}[5m]))
          / sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.25
          and sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of gateway {{ $labels.gateway }} in zone {{ $labels.zone }} match no route'
      - alert: ToriiGatewayRateLimited
        expr: >-
          sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total{outcome="rate_limited"}[5m]))
          / sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.1
          and sum by (zone, mesh, gateway) (rate(torii_gateway_requests_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of gateway {{ $labels.gateway }} in zone {{ $labels.zone }} exceed a rate limit'
      - alert: ToriiConfigRejected
        expr: sum by (zone) (torii_zone_proxies{state="rejected"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} proxies in zone {{ $labels.zone }} rejected an update and are using their previous configuration'
      - alert: ToriiEndpointsUnhealthy
        expr: torii_zone_unhealthy_endpoints > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} endpoints in zone {{ $labels.zone }} are not accepting connections'
      - alert: ToriiZoneDisconnected
        expr: torii_zone_global_connected == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Zone {{ $labels.zone }} is disconnected from the global control plane and is serving its last synced configuration'
      - alert: ToriiZoneNodeUnreachable
        expr: max by (job, namespace) (torii_global_unreachable_zone_nodes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} nodes of zones are unreachable, and another failure may stop all changes to their zone'
      - alert: ToriiGlobalFenced
        expr: torii_zone_global_fenced == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Zone {{ $labels.zone }} stopped syncing because the global control plane is a different cluster or has lost data'
      - alert: ToriiCertificateIssuanceFailing
        expr: increase(torii_zone_certificate_failures_total[10m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'Zone {{ $labels.zone }} cannot issue certificates to its proxies'
      # Status warns in the last fifth of a lifetime, and for at most 30 days. It does not list the certificates of nodes.
      - alert: ToriiCredentialExpiringSoon
        expr: >-
          max by (credential) (torii_problems{code="CredentialExpiring"}) > 0
          or max by (credential) (label_replace(
          torii_credential_expiration_timestamp_seconds{kind="node certificate"} - time() < 7 * 86400,
          "credential", "the node certificate of $1", "instance", "(.*)"))
        labels: {severity: warning}
        annotations:
          summary: 'A credential expires soon{{ with $labels.credential }}: {{ . }}{{ end }}'
      - alert: ToriiDiskLow
        expr: torii_store_disk_free_bytes < 512 * 1024 * 1024 and torii_store_disk_full == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A {{ $labels.role }} control plane has only {{ $value | humanize1024 }}B of free disk space'
      - alert: ToriiDiskStalled
        expr: torii_store_pending_write_seconds >= 10 and torii_store_disk_full == 0
        labels: {severity: critical}
        annotations:
          summary: 'A {{ $labels.role }} control plane has waited {{ $value | humanizeDuration }} for its disk to finish a write'
      - alert: ToriiDiskFull
        expr: torii_store_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: 'A {{ $labels.role }} control plane is rejecting writes because its disk is full'
      - alert: ToriiAuditLogFailing
        expr: torii_audit_log_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A {{ $labels.role }} control plane cannot write its audit log, and refuses logins, tokens, backups and reads of secrets'
      - alert: ToriiStoreInconsistent
        expr: torii_store_inconsistent_nodes > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} global control plane nodes have state that differs from the other nodes'
      - alert: ToriiGlobalNetworkSlow
        expr: torii_store_peer_round_trip_seconds > ignoring (peer) group_left () 0.8 * torii_store_heartbeat_interval_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The round-trip time to global node {{ $labels.peer }} is too long for the heartbeat interval'
      - alert: ToriiFrequentElections
        expr: increase(torii_store_elections_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: 'The global control plane keeps changing its leader'
      - alert: ToriiClockSkew
        expr: max by (role, zone) (torii_skewed_clocks) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'A {{ $labels.role }} control plane reports {{ $value }} clocks that are more than 5 s off'
      - alert: ToriiReconcilerBlocked
        expr: torii_reconciler_blocked > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Reconciler {{ $labels.reconciler }} on a {{ $labels.role }} control plane is blocked'
