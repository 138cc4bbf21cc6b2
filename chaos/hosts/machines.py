"""Machines that boot systemd from an overlay of this one's files, each with its own network namespace and data disk."""

import contextlib
import itertools
import os
import shutil
import subprocess
from pathlib import Path

import psutil

from chaos.harness.wait import wait_until

ROUTER = "10.9.0.1"
# These would start this machine's services, or change its kernel or clock.
MASKED_UNITS = (
    "systemd-sysctl.service systemd-binfmt.service systemd-modules-load.service systemd-timesyncd.service systemd-udevd.service "
    "systemd-random-seed.service systemd-pstore.service proc-sys-fs-binfmt_misc.automount getty.target timers.target"
).split()
DISK_SIZE = "1G"
COMMAND_SECONDS = 240


def run(*command, **options):
    return subprocess.run([str(part) for part in command], check=True, **options)


def mount_overlay(directory, *lower):
    for name in ("upper", "work", "root"):
        (directory / name).mkdir(parents=True, exist_ok=True)
    options = f"lowerdir={':'.join(map(str, lower))},upperdir={directory}/upper,workdir={directory}/work"
    run("mount", "-t", "overlay", "-o", options, "overlay", directory / "root")
    return directory / "root"


class Site:
    """A network, and an image with the package. Create it in the namespaces of `chaos/kubernetes/isolate`."""

    def __init__(self, package, logs):
        self.dir, self.logs, self.machines = Path(os.environ["TORII_CLUSTER_DIR"], "machines"), logs, []
        self.numbers = itertools.count(11)
        # An overlay cannot have its upper directory inside its lower one.
        self.dir.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=90%", "machines", self.dir)
        self.cgroups = self.dir / "cgroups"
        self.cgroups.mkdir()
        run("mount", "-t", "cgroup2", "cgroup2", self.cgroups)
        run("sh", "-ec", f"ip link set lo up; ip link add hub address 02:00:00:00:00:01 up type bridge; ip address add {ROUTER}/8 dev hub")
        root = mount_overlay(self.dir / "image", "/")
        for wanted in (root / "etc/systemd/system").glob("*.wants"):
            shutil.rmtree(wanted)
        for unit in MASKED_UNITS:
            (root / "etc/systemd/system" / unit).symlink_to("/dev/null")
        for directory in ("var/lib/torii", "var/log/journal", "home/admin"):
            (root / directory).mkdir(parents=True, exist_ok=True)
        (root / "etc/fstab").write_text("")
        (root / "etc/machine-id").write_text("")
        shutil.copy(package, root / "torii.deb")
        run("chroot", root, "sh", "-ec", "dpkg --install torii.deb; rm torii.deb", stdout=subprocess.DEVNULL)
        run("umount", root)

    def new_address(self):
        return f"10.0.0.{next(self.numbers)}"

    def add(self, name, original=None):
        self.machines.append(Machine(self, name, original))
        return self.machines[-1]


class Machine:
    """It is off at first. With an `original`, which must be off too, it has a copy of that one's disks."""

    def __init__(self, site, name, original):
        self.site, self.name, self.address, self.process = site, name, site.new_address(), None
        self.link = f"host{len(site.machines)}"
        self.dir = site.dir / self.link
        self.disk, self.network = self.dir / "disk", self.dir / "network"
        self.disk.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE},mode=700", "disk", self.disk)
        if original:
            run("cp", "-a", original.dir / "upper", self.dir)
            run("cp", "-a", f"{original.disk}/.", self.disk)
        self.root = mount_overlay(self.dir, site.dir / "image/upper", "/")
        self.write("/etc/hostname", f"{name}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost {name}\n")

    def __repr__(self):
        return f"{self.name} at {self.address}"

    def path(self, path):
        return self.root / path.lstrip("/")

    def write(self, path, text):
        """Replaces a file in one step."""
        written = self.path("/var/tmp/written")
        written.write_text(text)
        written.chmod(0o644)
        written.rename(self.path(path))

    def power_on(self):
        self.network.touch()
        run("unshare", f"--net={self.network}", "ip", "link", "set", "lo", "up")
        # The router has cached the hardware address.
        hardware = f"02:00:00:00:01:{int(self.address.rpartition('.')[2]):02x}"
        run("ip", "link", "add", self.link, "up", "master", "hub", "type", "veth", "peer", "name", "eth0", "address", hardware, "netns", self.network)
        enter = ["nsenter", f"--net={self.network}"]
        run(*enter, "sh", "-ec", f"ip link set eth0 up; ip address add {self.address}/8 dev eth0; ip route add default via {ROUTER}")
        cgroup = self.site.cgroups / self.link
        cgroup.mkdir()
        unshare = ["unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid", "--fork", "--kill-child"]
        join_cgroup = ["sh", "-ec", 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup]
        command = [*enter, *join_cgroup, *unshare, Path(__file__).with_name("boot"), self.root, self.name, self.disk]
        self.process = psutil.Popen(command, stdin=subprocess.DEVNULL, stderr=(self.site.logs / "boot.log").open("a"))
        wait_until(lambda: self.process.children() and self.init().name() == "systemd", errors=psutil.Error)
        wait_until(lambda: self.shell("systemctl is-active basic.target", check=False).returncode == 0, interval=0.2)

    def init(self):
        return self.process.children()[0]

    def power_off(self):
        """Cuts the link first, so that no peer sees a connection close."""
        self.save_log()
        run("ip", "link", "delete", self.link)
        self.init().kill()
        self.process.wait()
        self.process = None
        run("umount", self.network)
        wait_until(lambda: run("find", self.site.cgroups / self.link, "-depth", "-type", "d", "-delete"), errors=subprocess.CalledProcessError)

    def destroy(self):
        if self.process:
            self.power_off()
        run("umount", self.root, self.disk)
        shutil.rmtree(self.dir)

    def save_log(self):
        with (self.site.logs / f"{self.name}.log").open("a") as log:
            print(f"--- {self}", self.shell("journalctl -b -u torii --no-hostname -o short-precise", check=False).stdout, sep="\n", file=log)

    def shell(self, script, stdin="", check=True):
        """Runs commands as root, in an administrator's home directory."""
        enter = ["nsenter", "--target", str(self.init().pid), "--all", "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/home/admin"]
        result = subprocess.run([*enter, "sh", "-ec", f"cd\n{script}"], input=stdin, capture_output=True, text=True, timeout=COMMAND_SECONDS)
        assert result.returncode == 0 or not check, f"{self}: {script}\n{result.stdout}{result.stderr}"
        return result

    def torii(self, arguments, **options):
        return self.shell(f"sudo -H -u torii torii {arguments}", **options)

    def wipe(self):
        run("find", self.disk, "-mindepth", "1", "-delete")

    def set_read_only(self, is_read_only):
        run("mount", "-o", f"remount,{'ro' if is_read_only else 'rw'}", self.disk)

    @contextlib.contextmanager
    def full_disk(self):
        run("mount", "-o", f"remount,size={shutil.disk_usage(self.disk).used + 2**24}", self.disk)
        with contextlib.suppress(OSError), (self.disk / "filler").open("wb") as filler:
            filler.write(bytes(2**25))
        yield
        (self.disk / "filler").unlink()
        run("mount", "-o", f"remount,size={DISK_SIZE}", self.disk)

    def processes(self):
        """Returns the processes of Torii and Envoy."""
        return [process for process in self.init().children(recursive=True) if process.name() in ("torii", "envoy")]
