"""The CLI and the REST API of a deployment."""

import contextlib
import http.client
import json
import os
import subprocess
import time

import yaml

from chaos.harness.clients import request
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR
from chaos.product import credentials

START_SECONDS = 180


def run_program(command, text="", timeout=120, **environment):
    """Returns the result of a program. Its `returncode` is `None` if it was killed after `timeout` seconds."""
    command = [str(part) for part in command]
    try:
        result = subprocess.run(command, input=text, env=os.environ | environment, capture_output=True, text=True, timeout=timeout)
    except subprocess.TimeoutExpired as expired:
        result = subprocess.CompletedProcess(command, None, (expired.stdout or b"").decode(), (expired.stderr or b"").decode())
    with (DIR / "commands.txt").open("a") as log:
        print(time.strftime("%T"), *command[1:], f"-> {result.returncode}\n{result.stdout[:3000]}{result.stderr[:3000]}", file=log)
    return result


def output_of(result):
    assert result.returncode == 0, f"{result.args}: {result.returncode}\n{result.stdout}{result.stderr}"
    return result.stdout.strip()


def stream(documents):
    return "\n---\n".join(map(json.dumps, documents))


class Deployment:
    """The base of `Hosts` and `Kubernetes`."""

    binary = os.environ["TORII_BINARY"]
    # The command that runs the CLI where it reaches the control planes.
    enter = ()
    # The addresses and ports of each control plane, and the address of each proxy of the gateway.
    servers: dict
    proxies: dict

    def save_token(self, name, *arguments, **options):
        return self.save_secret(name, output_of(self.torii("generate", *arguments, **options)))

    def save_secret(self, name, token):
        credentials.markers.add(token[-24:])
        path = DIR / f"{name}.token"
        path.touch(mode=0o600)
        path.write_text(token)
        return path

    def add_context(self, name, directory):
        """Waits for a control plane, and copies the context that it wrote, with the addresses of all its hosts."""
        file = wait_until(lambda: yaml.safe_load((directory / "context.yaml").read_text()), START_SECONDS, 0.25)
        [context] = file["contexts"].values()
        context["addresses"] = [f"https://{address}:{port}" for address, port in self.servers[name][1:]]
        for suffix, text in {"yaml": yaml.safe_dump(file), "token": context["token"], "crt": context["ca"]}.items():
            (DIR / f"{name}.{suffix}").touch(mode=0o600)
            (DIR / f"{name}.{suffix}").write_text(text)
        wait_until(lambda: self.rest("/meshes/default", at=name).status == 200, START_SECONDS, 0.25)

    def torii(self, *arguments, documents=(), at="global", user=None, timeout=120, **environment):
        """Runs a command against a control plane, as `user` or as its administrator."""
        token = [f"--token-file={DIR / f'{user or at}.token'}"]
        command = [*self.enter, self.binary, *arguments, *token]
        return run_program(command, stream(documents), timeout, TORII_CONFIG=str(DIR / f"{at}.yaml"), **environment)

    def rest(self, path, at="global", user=None, headers=None, send=request, timeout=5, **options):
        """Returns the response of the first available host of a control plane. Raises `OSError` if there is none."""
        headers = headers or {"authorization": f"Bearer {(DIR / f'{user or at}.token').read_text()}", "content-type": "application/json"}
        for address, port in list(self.servers[at]):
            with contextlib.suppress(OSError, http.client.HTTPException):
                response = send(address, path, headers, host=f"{address}:{port}", server_name=address, port=port, source=None, timeout=timeout, **options)
                if response.status < 500:
                    return response
            self.servers[at].append(self.servers[at].pop(0))
        raise ConnectionError(f"the control plane {at} is unavailable")
