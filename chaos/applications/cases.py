"""The applications: how each starts, and what its clients do. Paths are relative to the directory of the trial."""

import collections
import json
import os
import shlex
import sys
import tarfile
import time
from pathlib import Path

from chaos.applications.host import HOSTNAME, LINK_BYTES_PER_SECOND, ON_HOST, TIMEOUT_SECONDS, URL, certificate, run, start, write
from chaos.harness.clients import Connection
from chaos.harness.wait import wait_until
from chaos.local.browser import open_page
from chaos.local.deployment import DIR, Process

SOURCES = shlex.quote(str(Path(__file__).parent))
# Twice Envoy's default request timeout, so that buffers cannot hide it.
LONG_SECONDS = 30
LARGE_BYTES = LONG_SECONDS * LINK_BYTES_PER_SECOND
PASSWORD = "only-for-tests"


def assert_equal(actual, expected):
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def curl(path, options="", status=200):
    """Returns the body of a response, which must have `status`."""
    output = run(f"curl --silent --show-error --write-out %{{http_code}} {options} {URL}{path}")
    body = output[:-3]
    assert output.endswith(str(status)), f"{path} returned {output[-3:]}: {body[:200]}"
    return body


def wait_for_output(process, text):
    wait_until(lambda: text in process.log.read_text() or process.child.poll() is not None)
    assert text in process.log.read_text(), f"the client exited before {text!r}: {process.log.read_text()[-200:]}"


class Application:
    """`start` starts the server. Each method `check_NAME` is a case, and all cases run at once."""

    backend = "localhost:3000"
    # What `torii run` and Caddy's `reverse_proxy` need besides the address.
    torii_flags = caddy_options = ""


class Git(Application):
    def start(self):
        write(".gitconfig", "[user]\nname = Jo\nemail = jo@example.com\n[init]\ndefaultBranch = main\n[core]\ncompression = 0\n")
        run("git init --bare shop.git")
        run("git -C shop.git config http.receivepack true")
        configuration = f"""
            server.modules = ("mod_alias", "mod_setenv", "mod_cgi")
            server.bind = "127.0.0.1"
            server.port = 3000
            server.document-root = "{DIR}"
            server.upload-dirs = ("{DIR}")
            alias.url = ("/git" => "{run("git --exec-path").strip()}/git-http-backend")
            cgi.assign = ("" => "")
            setenv.set-environment = ("HOME" => "{DIR}", "GIT_PROJECT_ROOT" => "{DIR}", "GIT_HTTP_EXPORT_ALL" => "1")
        """
        write("lighttpd.conf", configuration)
        start("lighttpd", "lighttpd -D -f lighttpd.conf")

    def check_push_and_clone(self):
        run("git init pushed")
        Path("pushed/large").write_bytes(os.urandom(LARGE_BYTES))
        run("git -C pushed add large")
        run("git -C pushed commit --message large")
        run(f"git -C pushed push {URL}/git/shop.git main")
        run(f"git clone {URL}/git/shop.git cloned")
        run("cmp pushed/large cloned/large")


class Registry(Application):
    def start(self):
        storage = {"filesystem": {"rootdirectory": str(DIR / "images")}}
        write("registry.yaml", json.dumps({"version": "0.1", "storage": storage, "http": {"addr": "127.0.0.1:3000"}}))
        start("registry", "docker-registry serve registry.yaml")

    def check_push_and_pull(self):
        Path("large").write_bytes(os.urandom(LARGE_BYTES))
        with tarfile.open("layer.tar.gz", "w:gz", compresslevel=0) as layer:
            layer.add("large")
        run(f"skopeo copy tarball:layer.tar.gz docker://{HOSTNAME}/shop:1")
        run(f"skopeo copy docker://{HOSTNAME}/shop:1 dir:pulled")
        digest = run("sha256sum layer.tar.gz").split()[0]
        run(f"cmp layer.tar.gz pulled/{digest}")


class S3(Application):
    def start(self):
        # With an identity, the server verifies signatures.
        identity = {"name": "jo", "credentials": [{"accessKey": "jo", "secretKey": PASSWORD}], "actions": ["Admin"]}
        write("s3.json", json.dumps({"identities": [identity]}))
        write(".aws/credentials", f"[default]\naws_access_key_id = jo\naws_secret_access_key = {PASSWORD}\n")
        # Its sockets have fixed names in /tmp, so it needs its own. The program is opened first, because the checkout may be there.
        script = """
            exec 3<"$(command -v weed)"
            mount --bind . /tmp
            cd /tmp
            exec /dev/fd/3 server -dir=. -ip=127.0.0.1 -master.raftHashicorp -volume.max=50 -s3 -s3.port=3000 -s3.config=s3.json
        """
        start("seaweedfs", f"unshare --mount sh -ec {shlex.quote(script)}", message="added volume server")
        # The first write creates the bucket's volumes, and times out on a busy machine.
        first_write = f"{ON_HOST} python {SOURCES}/s3_client.py http://127.0.0.1:3000 first 1 owner"
        wait_until(lambda: run(first_write) == "", TIMEOUT_SECONDS, errors=(AssertionError,))

    def put_and_get(self, key, size=100, metadata="owner"):
        run(f"python {SOURCES}/s3_client.py {URL} {shlex.quote(key)} {size} {metadata}")

    def check_large_object(self):
        self.put_and_get("backup", size=LARGE_BYTES)

    def check_double_slash(self):
        self.put_and_get("logs//day.txt")

    def check_leading_slash(self):
        self.put_and_get("/lead")

    def check_backslash(self):
        # The cases run at once, and SeaweedFS stores `\` and `//` as `/`, so this needs another name.
        self.put_and_get("logs\\week.txt")

    def check_metadata_with_underscore(self):
        self.put_and_get("note", metadata="user_id")


class RabbitMq(Application):
    PUT = f"--user jo:{PASSWORD} --request PUT --json '{{\"durable\": true}}'"

    def start(self):
        write("rabbitmq.conf", f"management.tcp.port = 3000\ndefault_user = jo\ndefault_pass = {PASSWORD}\n")
        write("plugins", "[rabbitmq_management].\n")
        paths = {"CONFIG_FILE": "rabbitmq.conf", "ENABLED_PLUGINS_FILE": "plugins", "MNESIA_BASE": "data", "LOG_BASE": "logs"}
        environment = {f"RABBITMQ_{name}": str(DIR / path) for name, path in paths.items()}
        start("rabbitmq", "rabbitmq-server", message="completed with", RABBITMQ_NODENAME="rabbit@localhost", **environment)
        run(f"{ON_HOST} curl --fail {self.PUT} http://localhost:3000/api/queues/%2F/jobs")

    def check_create_queue(self):
        curl("/api/queues/%2F/mail", self.PUT, status=201)

    def check_open_queue(self):
        with open_page(certificate()) as page:
            page.goto(f"{URL}/#/queues")
            page.fill("[name=username]", "jo")
            page.fill("[name=password]", PASSWORD)
            page.click("[value=Login]")
            page.get_by_role("link", name="jobs").click()
            assert_equal(page.locator("#main h1", has_not_text="Queues").inner_text().strip(), "Queue jobs")


class JupyterLab(Application):
    def start(self):
        start("jupyter", f"jupyter-lab --allow-root --no-browser --port=3000 --ServerApp.local_hostnames={HOSTNAME}", JUPYTER_TOKEN=PASSWORD)

    def check_page(self):
        assert "<title>JupyterLab</title>" in curl(f"/lab?token={PASSWORD}"), "the page is not JupyterLab's"

    def check_save_and_run_slow_cell(self):
        assert_equal(run(f"node {SOURCES}/jupyter_client.js {URL} {PASSWORD} {LONG_SECONDS}").splitlines()[-1], "saved text")


class Vite(Application):
    def write_module(self, text):
        write("site/main.js", f"document.querySelector('p').append('{text}');\nimport.meta.hot.accept();\n")

    def start(self):
        write("site/index.html", '<p></p><script type="module" src="/main.js"></script>\n')
        write("site/vite.config.mjs", f"export default {{ server: {{ allowedHosts: ['{HOSTNAME}'] }} }};\n")
        self.write_module("first")
        # It opens the port once as a test, and closes it again.
        start("vite", "vite site --port 3000", message="ready in")
        # Vite takes only the first address of localhost.
        assert_equal(run(f"{ON_HOST} ss -Hltn sport = :3000").split()[3], "[::1]:3000")

    def check_hot_update(self):
        with open_page(certificate()) as page:
            with page.expect_console_message(lambda message: message.text == "[vite] connected."):
                assert_equal(page.goto(URL).status, 200)
            page.get_by_text("first").wait_for()
            self.write_module(" second")
            # A reload would lose the first word.
            page.get_by_text("first second").wait_for()


class Events(Application):
    def start(self):
        configuration = """
            load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
            daemon off;
            pid nginx.pid;
            events {}
            http {
                access_log off;
                server {
                    listen 127.0.0.1:3000;
                    location /news { nchan_pubsub; nchan_channel_id news; }
                }
            }
        """
        write("nginx.conf", configuration)
        start("nginx", "nginx -p . -c nginx.conf -e stderr")

    def check_each_event_arrives_before_next(self):
        subscriber = Process("subscriber", "curl", "-sS", "--no-buffer", "--header", "Accept: text/event-stream", f"{URL}/news")
        wait_for_output(subscriber, ": hi")
        for number in range(LONG_SECONDS):
            run(f"curl -sS --fail --data {number} {URL}/news")
            wait_for_output(subscriber, f"data: {number}\n")
            time.sleep(1)


class Grpc(Application):
    backend = "h2c://localhost:3000"
    ETCDCTL = f"etcdctl --endpoints={URL}:443 --dial-timeout=60s --command-timeout=60s"

    def start(self):
        address = "http://127.0.0.1:3000"
        start("etcd", f"etcd --listen-client-urls={address} --advertise-client-urls={address}", message="ready to serve client requests")

    def check_put_and_get(self):
        run(f"{self.ETCDCTL} put color blue")
        assert_equal(run(f"{self.ETCDCTL} get color"), "color\nblue\n")

    def check_quiet_watch(self):
        watcher = Process("watcher", *shlex.split(f"{self.ETCDCTL} watch --rev=1 news"))
        run(f"{self.ETCDCTL} put news first")
        wait_for_output(watcher, "first")
        time.sleep(LONG_SECONDS)
        run(f"{self.ETCDCTL} put news second")
        wait_for_output(watcher, "second")
        # The client would silently replace a stream that was cut.
        metrics = run(f"{ON_HOST} curl --fail http://127.0.0.1:3000/metrics").splitlines()
        streams = 'grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch"'
        assert_equal([line.split()[-1] for line in metrics if line.startswith(streams)], ["1"])


class Radicale(Application):
    def start(self):
        start("radicale", "radicale --config= --hosts=127.0.0.1:3000 --auth-type=none --storage-filesystem-folder=calendars")

    def check_move_event(self):
        lines = ["BEGIN:VCALENDAR", "BEGIN:VEVENT", "UID:lunch", "DTSTART:20270101T120000Z", "SUMMARY:Lunch", "END:VEVENT", "END:VCALENDAR"]
        write("event.ics", "\r\n".join(lines) + "\r\n")
        user = f"--user jo:{PASSWORD}"
        curl("/jo/work/", f"{user} --request MKCALENDAR", status=201)
        curl("/jo/work/a.ics", f"{user} --upload-file event.ics", status=201)
        curl("/jo/work/a.ics", f"{user} --request MOVE --header 'Destination: {URL}/jo/work/b.ics'", status=201)
        assert "Lunch" in curl("/jo/work/b.ics", user), "the event has not moved"


class Vault(Application):
    def start(self):
        options = f"-dev -dev-no-store-token -dev-root-token-id={PASSWORD} -dev-listen-address=127.0.0.1:3000"
        start("vault", f"vault server {options}", message="Development mode should NOT")

    def check_list_secrets(self):
        script = f"""
import hvac
secrets = hvac.Client("{URL}", "{PASSWORD}").secrets.kv.v2
secrets.create_or_update_secret("shop/database", {{"user": "jo"}})
print(secrets.list_secrets("shop")["data"]["keys"])
"""
        assert_equal(run(f"python -c {shlex.quote(script)}"), "['database']\n")


class SelfSigned(Application):
    """Like many appliances, it has a certificate for the name of its machine."""

    backend = "https://localhost:3000"
    torii_flags = "--to-ca machine.crt --to-server-name machine"
    caddy_options = "transport http {\ntls_trust_pool file machine.crt\ntls_server_name machine\n}"

    def start(self):
        run("openssl req -x509 -newkey rsa:2048 -nodes -keyout machine.key -out machine.crt -subj /CN=machine -addext subjectAltName=DNS:machine")
        server = 'listen 127.0.0.1:3000 ssl; ssl_certificate machine.crt; ssl_certificate_key machine.key; return 200 "hello";'
        write("nginx.conf", f"daemon off; pid nginx.pid; events {{}} http {{ access_log off; server {{ {server} }} }}")
        start("nginx", "nginx -p . -c nginx.conf -e stderr")

    def check_page(self):
        assert_equal(curl("/"), "hello")


class Custom(Application):
    backend = "web-1:3000"

    def start(self):
        start("custom", f"{shlex.quote(sys.executable)} {SOURCES}/custom_server.py")

    def check_slow_report(self):
        curl("/report")

    def check_url_in_path(self):
        path = "/resize/https://example.com/logo.png"
        assert_equal(json.loads(curl(path))["path"], path)

    def check_header_with_underscore(self):
        assert_equal(json.loads(curl("/", "--header 'api_key: 7'"))["api_key"], "7")

    def check_name_that_shares_alias(self):
        assert_equal(collections.Counter(json.loads(curl("/"))["address"] for _ in range(20)), {"127.0.0.11": 20})

    def upgrade(self, protocol):
        connection = Connection(HOSTNAME, HOSTNAME, tls=True, source=None)
        response = connection.start("/attach", {"Connection": "Upgrade", "Upgrade": protocol}, "POST")
        assert_equal(response.status, 101)
        connection.http.sock.sendall(b"hello\n")
        assert_equal(response.fp.readline(), b"HELLO\n")

    def check_upgrade_of_docker(self):
        self.upgrade("tcp")

    def check_upgrade_of_kubectl(self):
        self.upgrade("SPDY/3.1")

    def check_upgrade_of_tailscale(self):
        self.upgrade("tailscale-control-protocol")


APPLICATIONS = {application.__name__.lower(): application() for application in Application.__subclasses__()}
