"""The guide's bad generation is rolled back, and its corrected one completes."""

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.chart import event_reasons
from chaos.kubernetes.gateway_api import run_after_quickstart


@pytest.mark.group("ingress", order=1)
def test_staged_rollout_guide(cluster):
    run_after_quickstart(cluster, code_blocks("docs/guides/operations/kubernetes-rollouts.md", "sh"))
    expected = {"Progressing", "RolledBack", "Completed"}
    cluster.wait_until("the route has the Events", lambda: expected <= event_reasons(cluster, "hello", "demo"))
    print(cluster.kubectl("events -n demo --for httproute/hello").stdout, flush=True)
    cluster.kubectl("delete namespace demo --wait=false")
