"""The image registries from which the nodes pull. Both serve the images of `build-images` over plain HTTP."""

import json
import shutil
import subprocess

PUBLIC, PRIVATE = "registry.example.com", "private.example.com"
PORTS = {PUBLIC: 80, PRIVATE: 5000}
USERNAME, PASSWORD = "test", "secret"
PASSWORD_HASH = "$2b$04$k7G99yYL5fVqjgVsiJchjOb9fN2dQBG1B/x.yHTDVT/btn6pntoOS"


def start(images, directory):
    """Starts both registries on a copy of the storage in `images`, so that scenarios can push."""
    shutil.copytree(images / "registry", directory / "registry")
    (directory / "htpasswd").write_text(f"{USERNAME}:{PASSWORD_HASH}\n")
    for name, port in PORTS.items():
        config = {
            "version": "0.1",
            "http": {"addr": f":{port}"},
            "storage": {"filesystem": {"rootdirectory": str(directory / "registry")}},
        }
        if name == PRIVATE:
            config["auth"] = {"htpasswd": {"realm": name, "path": str(directory / "htpasswd")}}
        (directory / f"{name}.json").write_text(json.dumps(config))
        with open(directory / f"{name}.log", "wb") as log:
            subprocess.Popen(["docker-registry", "serve", directory / f"{name}.json"], stdout=log, stderr=log)
