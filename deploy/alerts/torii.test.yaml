# Tests the rules that depend on time or on missing data: `promtool test rules torii.test.yaml`.
rule_files: [torii.yaml]
tests:
  - name: a dead process is named, whatever its job is called, and other jobs are ignored
    interval: 1m
    input_series:
      - {series: 'up{job="vms", instance="a"}', values: 1x9 0x20}
      - {series: 'torii_store_disk_full{job="vms", instance="a", role="global", node="a"}', values: 0x9 stale}
      - {series: 'up{job="vms", instance="b"}', values: 1x30}
      - {series: 'torii_store_disk_full{job="vms", instance="b", role="global", node="b"}', values: 0x30}
      - {series: 'up{job="vms", instance="database"}', values: 0x30}
      - {series: 'up{job="torii", instance="never-started"}', values: _x10 0x20}
    alert_rule_test:
      - {eval_time: 11m, alertname: ToriiControlPlaneDown}
      - eval_time: 13m
        alertname: ToriiControlPlaneDown
        exp_alerts:
          - exp_labels: {severity: critical, job: vms, instance: a}
            exp_annotations: {summary: The control plane at a does not respond}
          - exp_labels: {severity: critical, job: torii, instance: never-started}
            exp_annotations: {summary: The control plane at never-started does not respond}
      - {eval_time: 25m, alertname: ToriiControlPlaneMissing}

  - name: a zone whose target disappears is named, but not one that moves to another pod
    interval: 1m
    input_series:
      - {series: 'torii_store_disk_full{instance="e", role="zone", zone="east"}', values: 0x9 stale}
      - {series: 'torii_store_disk_full{instance="w0", role="zone", zone="west"}', values: 0x9 stale}
      - {series: 'torii_store_disk_full{instance="w1", role="zone", zone="west"}', values: _x12 0x20}
    alert_rule_test:
      - eval_time: 16m
        alertname: ToriiControlPlaneMissing
        exp_alerts:
          - exp_labels: {severity: critical, role: zone, zone: east}
            exp_annotations: {summary: No zone control plane of east reports metrics}

  - name: nothing is scraped at all
    interval: 1m
    alert_rule_test:
      - eval_time: 6m
        alertname: ToriiControlPlaneMissing
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: No control plane reports metrics}

  - name: the newest backup of a cluster counts, even if one node lags
    interval: 5m
    input_series:
      - {series: 'torii_last_backup_timestamp_seconds{job="torii", node="a"}', values: 7200x400}
      - {series: 'torii_last_backup_timestamp_seconds{job="torii", node="b"}', values: 0x400}
    alert_rule_test:
      - {eval_time: 27h, alertname: ToriiBackupOld}
      - eval_time: 29h
        alertname: ToriiBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, job: torii}
            exp_annotations: {summary: The global control plane has had no backup for more than a day}

  - name: a full disk is neither low nor stalled
    interval: 1m
    input_series:
      - {series: 'torii_store_disk_free_bytes{role="zone"}', values: 104857600x9 0x10}
      - {series: 'torii_store_pending_write_seconds{role="zone"}', values: 0x7 80x12}
      - {series: 'torii_store_disk_full{role="zone"}', values: 0x9 1x10}
    alert_rule_test:
      - eval_time: 9m
        alertname: ToriiDiskLow
        exp_alerts:
          - exp_labels: {severity: warning, role: zone}
            exp_annotations: {summary: A zone control plane has only 100MiB of free disk space}
      - eval_time: 9m
        alertname: ToriiDiskStalled
        exp_alerts:
          - exp_labels: {severity: critical, role: zone}
            exp_annotations: {summary: A zone control plane has waited 1m 20s for its disk to finish a write}
      - {eval_time: 18m, alertname: ToriiDiskLow}
      - {eval_time: 18m, alertname: ToriiDiskStalled}

  - name: alerts name the cause and the credential, once for all nodes, and a new short-lived certificate has none
    interval: 1m
    input_series:
      - {series: 'torii_credential_expiration_timestamp_seconds{instance="a", kind="certificate"}', values: 576000x9}
      - {series: 'torii_problems{instance="a", severity="warning", code="CredentialExpiring", credential="TLSSecret shop"}', values: 0x4 1x4}
      - {series: 'torii_problems{instance="b", severity="warning", code="CredentialExpiring", credential="TLSSecret shop"}', values: 0x4 1x4}
      - {series: 'torii_problems{instance="a", role="global", severity="error", category="controlPlane", code="NoLeader"}', values: 1x9}
    alert_rule_test:
      - {eval_time: 3m, alertname: ToriiCredentialExpiringSoon}
      - eval_time: 6m
        alertname: ToriiCredentialExpiringSoon
        exp_alerts:
          - exp_labels: {severity: warning, credential: TLSSecret shop}
            exp_annotations: {summary: 'A credential expires soon: TLSSecret shop'}
      - eval_time: 6m
        alertname: ToriiOutage
        exp_alerts:
          - exp_labels: {severity: critical, role: global, category: controlPlane, code: NoLeader}
            exp_annotations: {summary: A global control plane reports 1 errors with the code NoLeader}
