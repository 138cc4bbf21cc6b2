# Rules for Prometheus, a file of `rule_files` as it stands. `torii status` says more of each: which resource or proxy, why, and what to do.
groups:
  - name: torii
    rules:
      - alert: ToriiProxyMissing
        expr: sum by (zone) (torii_zone_proxies{state="missing"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} proxies of zone {{ $labels.zone }} should serve and do not'
      - alert: ToriiOutage
        expr: sum by (zone, kind) (torii_zone_problems{severity="outage"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Problems with {{ $labels.kind }} in zone {{ $labels.zone }} turn visitors away'
      - alert: ToriiRejected
        expr: sum by (zone) (torii_zone_proxies{state="rejected"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} Envoys of zone {{ $labels.zone }} have refused a change and go on with what they had'
      - alert: ToriiDeadEndpoints
        expr: torii_zone_dead_endpoints > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} endpoints in zone {{ $labels.zone }} take no connections'
      - alert: ToriiZoneAlone
        expr: torii_zone_global_connected == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Zone {{ $labels.zone }} does not reach its global: it goes on with what it has'
      - alert: ToriiGlobalRefused
        expr: torii_zone_global_refused == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Zone {{ $labels.zone }} does not follow its global, which is another one or has lost data'
      - alert: ToriiCertificatesFail
        expr: increase(torii_zone_certificate_failures_total[10m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'Zone {{ $labels.zone }} cannot issue certificates to its proxies'
      - alert: ToriiEndsSoon
        expr: torii_ends_timestamp_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: 'A {{ $labels.what }} ends in {{ $value | humanizeDuration }}'
      - alert: ToriiDiskFull
        expr: torii_store_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: 'A {{ $labels.role }} control plane takes no writes: its disk is full'
      - alert: ToriiNodesDiffer
        expr: torii_store_differing_nodes > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} nodes of the global hold another state than the others'
      - alert: ToriiWaits
        expr: torii_keeper_obstacles > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A {{ $labels.role }} control plane wants something and cannot have it'
