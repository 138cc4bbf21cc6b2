"""Real nginx and Express, as the backends of generated sites.

Both answer every request with 200. The header `x-received` has the path as it arrived, and `x-page` what the backend took it for.
"""

import os
import subprocess
from pathlib import Path

from chaos.harness.files import REPO_ROOT

PORTS = {"nginx": 5010, "express": 5011}
NGINX_CONFIGURATION = f"""
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    # The defaults are below /var/lib, which a cluster's node hides.
    client_body_temp_path nginx-temp;
    fastcgi_temp_path nginx-temp;
    proxy_temp_path nginx-temp;
    scgi_temp_path nginx-temp;
    uwsgi_temp_path nginx-temp;
    keepalive_timeout 1h;
    server {{
        listen {PORTS["nginx"]};
        add_header x-received $request_uri;
        # Locations and files are selected by $uri.
        add_header x-page $uri;
        return 200;
    }}
}}
"""


def install():
    subprocess.run([Path(__file__).with_name("install-backends")], check=True)


def commands(directory, pages):
    """Returns the command of each backend, and writes the files that they need into `directory`."""
    (directory / "nginx.conf").write_text(NGINX_CONFIGURATION)
    express = Path(os.environ.get("TORII_EDGE_TOOLS", REPO_ROOT / "target/tools/edge"), "node_modules/express")
    return {
        "nginx": ["nginx", "-p", str(directory), "-c", "nginx.conf", "-e", "stderr"],
        "express": ["node", str(Path(__file__).with_name("backend.js")), str(express), str(PORTS["express"]), *pages],
    }
