"""What happens to hosts. Each event gets the installation and one host, and leaves three hosts that can recover."""

import contextlib
import os
import re
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml
from cryptography import x509

from chaos.harness.clients import open_socket
from chaos.harness.wait import wait_until
from chaos.hosts.installation import ADMIN_POLICY, ADMIN_ROUTE, FILES, SECONDS, document, get, guide, marker, served_version
from chaos.hosts.services import ACME_DIRECTORY, ACME_HOST, CERTIFICATE_SECONDS

EVENTS = {}
# An old Envoy that is told to end closes its streams within the default drain time.
DRAIN_SECONDS = 35
LOST_CHANGES = "/var/lib/torii/run/lost-changes.txt"


def event(function):
    EVENTS[function.__name__.replace("_", "-")] = function
    return function


def other(hosts, host):
    return hosts.live(but=host)[0]


@contextlib.contextmanager
def kept_files(hosts):
    """Gives a copy of the files, for when their host is lost."""
    with tempfile.TemporaryDirectory() as directory:
        yield shutil.copytree(hosts.author.path(FILES), Path(directory, "files"))


@event
def power_loss(hosts, host):
    survivor = other(hosts, host)
    hosts.apply(host, "api-a")
    with hosts.visible(survivor, host.name):
        host.power_off()
    hosts.apply(survivor, "api-b")
    hosts.check_writes(survivor)
    host.power_on()


@event
def renewal_without_host(hosts, host):
    survivor = other(hosts, host)
    hosts.services.balanced = survivor.address
    ca = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "pebble"}, "data": {"ca.crt": (hosts.services.dir / "pebble.crt").read_text()}}
    spec = {"dnsNames": [ACME_HOST], "secretName": "renewed", "directory": ACME_DIRECTORY, "acceptTerms": True, "caRef": {"name": "pebble"}}
    listeners = [
        {"name": "http", "protocol": "HTTP", "port": 8080},
        {"name": "https", "protocol": "HTTPS", "port": 8443, "hostname": ACME_HOST, "tls": {"certificateRefs": [{"name": "renewed"}]}},
    ]
    gateway = document("Gateway", "renewed", {"gatewayClassName": "torii-global", "listeners": listeners})
    documents = "---\n".join([yaml.safe_dump(ca), gateway, document("ACMECertificate", "renewed", spec, "torii.io/v1alpha1")])

    def serial():
        with open_socket(survivor.address, 8443, source=None, server_name=ACME_HOST) as connection:
            return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True)).serial_number

    survivor.torii("apply -f -", stdin=documents)
    wait_until(serial, SECONDS, 0.5)
    host.power_off()
    # The first may have been ordered before the loss.
    for _ in range(2):
        before = serial()
        wait_until(lambda: serial() != before, SECONDS + CERTIFICATE_SECONDS, 0.5)
    survivor.torii("delete -f -", stdin=documents)
    host.power_on()


@event
def wipe(hosts, host):
    """The host keeps its settings, so it must join and not found. Its invitation may have been revoked."""
    hosts.apply(host, "api-a")
    host.power_off()
    host.wipe()
    hosts.apply(other(hosts, host), "api-b")
    host.power_on()
    # The advice also appears while the host tries the first address of its invitation, which may be its own.
    patience = time.monotonic() + 20

    def is_settled():
        errors = hosts.errors(host)
        return not errors or "torii host invite" in errors and time.monotonic() > patience and errors

    if wait_until(is_settled, SECONDS, 1) is not True:
        hosts.hosts.remove(host)
        hosts.add(host)


@event
def replacement(hosts, host):
    """A new machine takes the name. The disk of the old one then has no access."""
    with kept_files(hosts) as files:
        host.power_off()
        hosts.hosts.remove(host)
        new = hosts.new_machine(host.name)
        hosts.add(new)
        if hosts.author is host:
            hosts.move_files(new, files)
    host.path("/etc/torii/invitation").unlink()
    host.power_on()
    wait_until(lambda: "revoked" in host.torii("status --context local", check=False).stdout, SECONDS, 1)
    assert host.torii("apply -f -", stdin=marker("api-a", 0), check=False).returncode != 0
    host.destroy()


@event
def removal(hosts, host):
    """The removed host keeps running, and cannot return with its invitation."""
    hosts.hosts.remove(host)
    hosts.live()[0].shell(guide(6).replace("NAME", host.name))
    assert host.torii("apply -f -", stdin=marker("api-a", 0), check=False).returncode != 0
    result = host.shell("sudo torii host join - < /etc/torii/invitation", check=False)
    assert "revoked" in result.stderr, result
    assert "was removed" in host.shell(guide(7), check=False).stderr
    new = hosts.new_machine()
    hosts.add(new)
    if hosts.author is host:
        hosts.move_files(new, host.path(FILES))
    host.destroy()


@event
def new_address(hosts, host):
    host.power_off()
    host.address = hosts.site.new_address()
    host.power_on()
    hosts.serves(host)
    hosts.apply(host, "api-a")
    # Until its old connection has timed out, the others cannot tell the host from a clone, and send it no changes.
    wait_until(lambda: host.address in other(hosts, host).torii("host list").stdout, SECONDS, 1)


@event
def clone(hosts, host):
    host.power_off()
    copy = hosts.site.add(host.name, host)
    host.power_on()
    hosts.settle()
    with hosts.visible(other(hosts, host), host.address, copy.address):
        copy.power_on()
    hosts.apply(host, "api-a")
    hosts.check_writes(host)
    copy.destroy()


@event
def full_disk(hosts, host):
    survivor = other(hosts, host)
    with contextlib.ExitStack() as stack:
        with hosts.visible(survivor, host.name, "disk"):
            stack.enter_context(host.full_disk())
        host.shell("sudo systemctl restart torii")
        assert get(host).body == b"hello", "the unit was ready before its gateway"
        hosts.serves(host)
        hosts.apply(survivor, "api-a")


@event
def read_only_disk(hosts, host):
    survivor = other(hosts, host)
    with hosts.visible(survivor, host.name):
        host.power_off()
        host.set_read_only(True)
        host.power_on()
        hosts.serves(host)
    wait_until(lambda: "Read-only file system" in hosts.errors(host, "--context local"), SECONDS, 1)
    hosts.apply(survivor, "api-a")
    host.power_off()
    host.set_read_only(False)
    host.power_on()


@event
def upgrade(hosts, host):
    """Installs the one of the two packages that the host does not have."""
    installed = host.path("/home/admin/torii_other.deb").exists()
    for old in host.path("/home/admin").glob("*.deb"):
        old.unlink()
    shutil.copy(hosts.packages[0 if installed else 1], host.path(f"/home/admin/torii_{'first' if installed else 'other'}.deb"))
    with hosts.traffic(host):
        output = host.shell(f"export DPKG_FORCE=confold\n{guide(5, 1)}")
        assert "not been reloaded" not in output.stderr, output.stderr
        binary = host.path("/usr/lib/torii/torii").stat().st_size
        current = [process.cmdline()[1] for process in host.processes() if os.stat(f"/proc/{process.pid}/exe").st_size == binary]
        assert set(current) == {"run", "global", "zone", "dp"}, current
        # Only waiting shows that the old Envoy was not told to end.
        time.sleep(DRAIN_SECONDS)


@event
def bad_setting(hosts, host):
    """A reload changes nothing, and a start uses the previous settings."""
    good = host.path("/etc/torii/run.env").read_text()
    bad, word = hosts.random.choice([("FLAGS=--form a.test", "--form"), ("TORII_DP_DRAIN_TIME=soon", "soon"), ("TORII_GLOBAL_BACKUP_DIR=/tmp", "backup")])
    before = host.processes()
    with hosts.visible(other(hosts, host), host.name, word), hosts.traffic(host):
        host.write("/etc/torii/run.env", f"{good}{bad}\n")
        assert host.shell("sudo systemctl reload torii", check=False).returncode != 0
    assert all(process.is_running() for process in before if process.cmdline()[1:2] in (["global"], ["zone"]))
    host.shell("sudo systemctl restart torii")
    hosts.serves(host)
    wait_until(lambda: word in hosts.errors(host), SECONDS, 1)
    host.write("/etc/torii/run.env", good)
    with hosts.traffic(host):
        # Some of these arrive while the program is replaced.
        host.shell("pid=$(systemctl show --value -p MainPID torii); for n in $(seq 200); do sudo kill -HUP $pid; sleep 0.005; done")
        wait_until(lambda: not hosts.errors(host), SECONDS, 1)


@event
def quick_return(hosts, host):
    """A removed host joins again before its node has noticed the removal."""
    inviter = other(hosts, host)
    inviter.shell(guide(6).replace("NAME", host.name))
    host.shell(guide(4, 1).replace("INVITATION", inviter.shell(guide(4)).stdout.strip()))


@event
def taken_port(hosts, host):
    """The error ends by itself once the port is free."""
    host.shell("sudo systemctl stop torii && sudo systemd-run --unit=holder openssl s_server -nocert -www -accept 5680")
    wait_until(lambda: host.shell("ss -Hltn sport = :5680").stdout, SECONDS, 0.2)
    with hosts.visible(other(hosts, host), host.name, "TORII_GLOBAL_DIAGNOSTICS_PORT"):
        host.shell("sudo systemctl start torii")
    hosts.serves(host)
    host.shell("sudo systemctl stop holder")


@event
def file_edit(hosts, host):
    """A file with an error holds back the others."""
    with hosts.visible(host, "bad.yaml"):
        hosts.author.write(f"{FILES}/bad.yaml", "type: Mesh\nname: a\nmtsl: {}\n")
    hosts.author.path(f"{FILES}/bad.yaml").unlink()
    hosts.save(hosts.random.choice(sorted(hosts.files)))


@event
def missing_directory(hosts, _):
    """The files are missed, and then followed, although their directory was missing at the last reload."""
    with hosts.visible(hosts.author, "are gone"):
        hosts.author.shell(f"sudo mv {FILES} {FILES}.old && sudo systemctl reload torii")
    hosts.author.shell(f"sudo mv {FILES}.old {FILES}")
    hosts.save("file-a")


@event
def damaged_state(hosts, host):
    """Without `host.json` and its copy, only the gateways run. The copy alone is enough for everything."""
    file = "/var/lib/torii/run/host.json"
    with hosts.visible(other(hosts, host), host.name):
        host.shell(f"sudo sh -c 'cp -p {file} {file}.good && truncate --size 9 {file} {file}.copy' && sudo systemctl restart torii")
    hosts.serves(host)
    assert "only the gateways run" in host.shell("systemctl status torii").stdout
    host.shell(f"sudo mv {file}.good {file}.copy && sudo systemctl restart torii")
    hosts.serves(host)


@event
def zone_ca_rotation(hosts, host):
    with hosts.traffic(host):
        host.torii("zone ca --rotate --context local")
    host.shell("sudo systemctl restart torii")
    hosts.serves(host)
    hosts.apply(host, "api-a")


@event
def missing_policy(hosts, host):
    with hosts.visible(host, "AuthorizationPolicy admin"):
        hosts.author.write(f"{FILES}/admin.yaml", ADMIN_ROUTE)
    hosts.serves(host)
    hosts.author.write(f"{FILES}/admin.yaml", f"{ADMIN_ROUTE}---\n{ADMIN_POLICY}")
    # A script confirms a save at once, while the host is still noticing it.
    hosts.author.shell(f"echo | sudo tee --append {FILES}/admin.yaml && {guide(3, 1)}")


@event
def api_edit(hosts, host):
    """A newer write outlasts a start of the files' host, and an edit of another file."""
    author = hosts.author
    with hosts.visible(host, "HTTPRoute file-a", "apply-files"):
        author.power_off()
        hosts.apply(hosts.random.choice(hosts.live()), "file-a")
        author.power_on()
    hosts.save("file-b")
    hosts.check_writes(author)
    if hosts.random.random() < 0.5:
        author.shell(guide(3, 1))
        hosts.stored["file-a"] = hosts.files["file-a"]
    else:
        hosts.files["file-a"] = hosts.stored["file-a"]
        author.write(f"{FILES}/file-a.yaml", marker("file-a", hosts.files["file-a"]))


@event
def api_deletion(hosts, host):
    """A file that is briefly missing does not bring a deleted route back."""
    author, file = hosts.author, f"{FILES}/file-a.yaml"
    host.torii("delete httproute file-a")
    author.shell(f"sudo mv {file} /var/tmp")
    hosts.save("file-b")
    with hosts.visible(host, "HTTPRoute file-a", "apply-files"):
        author.shell(f"sudo mv /var/tmp/file-a.yaml {file}")
    hosts.save("file-b")
    if host.torii("get httproute file-a", check=False).returncode == 0:
        hosts.count("lost_writes", "the deleted route is back")
    author.shell(guide(3, 1))


@event
def key_rotation(hosts, host):
    """The hosts replace the tokens of their zones and proxies, once their keys are gone."""
    for kind, flags in (("zone", ""), ("dataplane", " --context local")):
        output = host.torii(f"tokens rotate {kind}{flags}")
        for arguments in re.findall(r"torii (delete [^`\n]*)", output.stdout + output.stderr):
            host.torii(arguments + flags)
    hosts.apply(host, "api-a")


def back_up(host):
    """Returns the directory with the files, as the machine sees it."""
    host.shell("rm -rf /var/tmp/backup; install -d -o torii /var/tmp/backup")
    host.torii("global snapshot save /var/tmp/backup/torii.backup --key-file /var/tmp/backup/backup.key")
    return "/var/tmp/backup"


@event
def restore(hosts, host):
    """The files are newer than the backup, so they are written again."""
    directory, before = back_up(host), dict(hosts.stored)
    hosts.apply(host, "api-a")
    hosts.save("file-a")
    host.torii(f"global snapshot restore {directory}/torii.backup --key-file {directory}/backup.key --yes")
    hosts.stored = before | hosts.files


@event
def lost_quorum(hosts, host):
    """The lost hosts return after the recovery, and could elect a leader of their own."""
    lost = hosts.live(but=host)
    assert host.shell(guide(7), check=False).returncode != 0, "a store with a quorum was recovered"
    hosts.apply(host, "api-a")
    with hosts.visible(host, "leader"):
        for machine in lost:
            machine.power_off()
    hosts.serves(host)
    host.shell(guide(7))
    hosts.apply(host, "api-b")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine.power_on(), lost))
    hosts.apply(lost[0], "api-a")


@event
def split_store(hosts, host):
    """The lost hosts return while the recovered one is off. Status then names the write that they have accepted."""
    lost, before = hosts.live(but=host), dict(hosts.stored)
    for machine in lost:
        machine.power_off()
    host.shell(guide(7))
    host.power_off()
    for machine in lost:
        machine.power_on()
    hosts.apply(lost[0], "api-a")
    hosts.stored = before
    wait_until(lambda: served_version(lost[1], "api-a") != before["api-a"], SECONDS, 0.2)
    # A full disk only delays the list.
    with lost[0].full_disk():
        with hosts.visible(host, LOST_CHANGES):
            host.power_on()
        wait_until(lambda: "No space left" in lost[0].shell("systemctl status torii").stdout, SECONDS, 1)
    for machine in lost:
        listed = wait_until(lambda: machine.shell(f"cat {LOST_CHANGES}").stdout, SECONDS, 1)
        assert len(listed.splitlines()) == 1 and "HTTPRoute api-a" in listed, listed
        machine.shell(f"sudo rm {LOST_CHANGES}")


@event
def lost_store(hosts, host):
    """Only a host without the store survives. Its Envoy follows a backup on a new machine, although the CA was rotated."""
    edge = hosts.new_machine()
    hosts.invite(edge, flags=" --no-store")
    hosts.serves(edge)
    assert "token" in edge.torii("apply -f -", stdin=marker("api-a", 0), check=False).stderr
    host.torii("global ca --rotate")
    envoys = [process for process in edge.processes() if process.name() == "envoy"]
    new, lost = hosts.new_machine(), hosts.hosts
    shutil.copytree(host.path(back_up(host)), new.path("/home/admin"), dirs_exist_ok=True)
    before = dict(hosts.stored)
    hosts.apply(host, "api-a")
    with kept_files(hosts) as files:
        for machine in lost:
            machine.destroy()
        assert "lost" in new.shell(guide(7, 1)).stdout
        hosts.hosts, hosts.stored = [new], before
        hosts.move_files(new, files)
    hosts.apply(new, "api-b")
    hosts.check_writes(edge)
    assert all(process.is_running() for process in envoys)
    edge.destroy()
    for machine in [*lost, edge]:
        new.shell(guide(6).replace("NAME", machine.name))
    hosts.add(hosts.new_machine(), hosts.new_machine())


@event
def returning_store(hosts, host):
    """All voters return after a backup was restored at an address that they do not know."""
    new, lost = hosts.new_machine(), hosts.hosts
    shutil.copytree(host.path(back_up(host)), new.path("/home/admin"), dirs_exist_ok=True)
    assert "still holds the store" in new.shell(guide(7, 1), check=False).stderr
    for machine in lost:
        machine.power_off()
    new.shell(guide(7, 1))
    hosts.apply(new, "api-a")
    for machine in lost:
        machine.power_on()
    wait_until(lambda: all(hosts.roles(new).get(machine.name) in ("voter", "learner") for machine in lost), SECONDS, 1)
    lost[0].shell(guide(6).replace("NAME", new.name))
    new.destroy()
