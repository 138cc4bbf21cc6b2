"""The API server accepts the chart in every mode, and the chart rejects invalid values."""

import pytest

from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.chart import remove_installation


@pytest.mark.group("install", order=1)
@pytest.mark.main
def test_chart_values(cluster):
    cluster.kubectl("create namespace torii-system")
    # The schemas of the Prometheus Operator's kinds are not available, so their fields are not validated.
    for kind in ("ServiceMonitor", "PrometheusRule"):
        cluster.kubectl("create -f -", CRD.replace("KIND", kind).replace("PLURAL", f"{kind.lower()}s"))
    cluster.kubectl("wait --for=condition=Established crd --all")
    cluster.run_command([REPO_ROOT / "deploy/helm/check"])
    remove_installation(cluster)


CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: PLURAL.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: KIND, plural: PLURAL}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
