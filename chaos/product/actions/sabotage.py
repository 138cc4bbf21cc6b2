"""Breaks each property without telling the oracle, to test the checks. No generated history has these steps."""

from chaos.local.deployment import DIR
from chaos.product import checks, credentials
from chaos.product.actions import action
from chaos.product.deployment import output_of


@action()
def apply_unnoticed(session, team):
    """Writes a team's edits under the number of its first version."""
    output_of(session.deployment.write(team, session.documents.of(team, session.edited.pop(team), 0), "--wait=60s"))
    session.wait(lambda: {"opened", "request-failed", "went-back"} - {own["check"] for own in session.violations}, 60)


@action()
def leak_secrets(session):
    binding = {"type": "AccessRoleBinding", "name": "viewer", "subjects": [{"type": "User", "name": "viewer"}], "roles": ["admin"]}
    output_of(session.torii("apply", "-f", "-", documents=[binding]))
    (DIR / "leak.log").write_text(credentials.PASSWORD)


@action()
def close_tcp_port(session):
    """No proxy sees the refused connections, and the port never opens again."""
    for host in session.deployment.hosts.values():
        host.add_rules("sabotage", "input", "tcp dport 9000 reject with tcp reset")
    session.wait(lambda: not checks.failing_proxies(session, "user", "platform", "tcp"), 90)
