"""Runs history.yaml in TORII_EDGE_DIR, and writes result.json there. `run` starts it in new namespaces.

With the argument NAME, it stops at the first violation for which `known.name_of` returns that.
"""

import contextlib
import os
import sys
import traceback

import yaml

from chaos.harness.files import write_results
from chaos.local.deployment import DIR
from chaos.product import checks, known, oracle
from chaos.product.actions import ACTIONS
from chaos.product.backends import Backends
from chaos.product.documents import Documents
from chaos.product.history import History
from chaos.product.hosts import Hosts
from chaos.product.kubernetes import Kubernetes
from chaos.product.session import NotApplicable, Session, Stop


def run_steps(session, history, executed):
    session.start()
    ACTIONS["recover"](session)
    # Every history judges every property, also after shrinking.
    last = ["look-as-viewer"] if history.steps[-1:] == ("recover",) else ["check", "recover", "look-as-viewer"]
    for session.position, step in enumerate([*history.steps, *last]):
        name, *arguments = step.split()
        session.log(step)
        session.episode.append(step)
        executed.append(session.position)
        try:
            ACTIONS[name](session, *arguments)
        except NotApplicable:
            session.log("  is not applicable")
            session.episode.pop()
            executed.pop()
        session.tend()
    unjudged = [name for name in oracle.PROPERTIES if not session.judged[name]]
    assert not unjudged, f"cannot judge {', '.join(unjudged)}"


def main():
    history, executed, error = History.parse(yaml.safe_load((DIR / "history.yaml").read_text())), [], None
    documents = Documents(history.api, frozenset(history.options))
    if "cluster" in history.options:
        deployment = Kubernetes(documents)
    else:
        deployment = Hosts(documents, has_clocks=any(step.startswith("shift-clock") for step in history.steps))
    session = Session(deployment, Backends(), lambda violation: known.name_of(violation) in sys.argv[1:])
    try:
        with contextlib.suppress(Stop):
            run_steps(session, history, executed)
    except Exception:
        error = traceback.format_exc()
        session.log(error)
    # The search holds Python's lock for seconds, and the clients would time out.
    session.stop_traffic()
    checks.logs_are_clean(session)
    executed = [position for position in executed if position < len(history.steps)]
    result = {"violations": list(session.violations), "error": error, "executed": executed, "judged": session.judged, "seconds_to_red": session.seconds_to_red}
    write_results(DIR / "result.json", result)
    # The namespaces end with this process, and so does everything in them.
    os._exit(0)


if __name__ == "__main__":
    main()
