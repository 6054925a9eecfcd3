"""A cluster with TLS and authentication whose nodes run on emulated machines, as a user without privileges."""

import contextlib
import shlex
import time

import image
import pyarrow.flight as flight
from machines import NETWORK, PORT, Machine, Switch
from rig.client import Access, act, status_of
from rig.commands import try_marble
from rig.security import Authority

SIZE = 3
#: Emulation is slow, and the host may be busy.
PATIENCE_SECONDS = 300
FLAGS = [
    "--nodes", ",".join(f"{NETWORK}.{number}:{PORT}" for number in range(1, SIZE + 1)),
    "--cluster-id", "rdma", "--data-dir", "/data/node",
    "--election-timeout-ms", "8000", "--heartbeat-interval-ms", "1000", "--snapshot-distance", "10",
    "--peer-compression", "off",
    "--enable-ssl", "--tls-cert-path", "/etc/marble/node.pem", "--tls-key-path", "/etc/marble/node.key",
    "--tls-root-certs-path", "/etc/marble/root.pem",
]  # fmt: skip


def eventually(condition, what):
    """Polls until `condition` returns something true. Each call is expensive for an emulated node, so it polls slowly."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(flight.FlightUnavailableError, flight.FlightTimedOutError):
            if value := condition():
                return value
        time.sleep(1)
    raise TimeoutError(f"timed out after {PATIENCE_SECONDS} s waiting until {what}")


class Node:
    """A node, with the attributes that `rig.client` requires."""

    def __init__(self, machine, access):
        self.machine = machine
        self.access = access
        self.number = machine.number
        self.endpoint = f"{machine.address}:{PORT}"
        self.location = f"grpc+tls://127.0.0.1:{machine.forwarded_port}"
        #: The arguments of `start` while the node runs.
        self.settings = None
        self.log_start = 0

    def command(self, rdma, identity="peer", locked_kib=65536):
        serve = ["marble", "serve", "--endpoint", self.endpoint, "--rdma", rdma, *FLAGS]
        serve += ["--auth-peer-token-path", f"/etc/marble/{identity}-token"]
        serve += ["--auth-tokens-path", f"/etc/marble/{identity}-list"]
        return f"(ulimit -l {locked_kib}; exec su marble -c {shlex.quote('exec /bin/' + shlex.join(serve))})"

    def start(self, rdma, identity="peer"):
        self.log_start = self.machine.node_log.stat().st_size
        self.machine.run(f"{self.command(rdma, identity)} >/dev/node-log 2>&1 & node=$!")
        self.settings = (rdma, identity)

    def stop(self, signal="TERM"):
        """Returns the exit code."""
        self.settings = None
        return self.machine.run(f"kill -{signal} $node; wait $node", check=False)[0]

    def log(self):
        """What the node has logged since its last start."""
        return self.machine.node_log.read_bytes()[self.log_start :].decode(errors="replace")

    def health(self, component):
        return act(self, "health")["components"].get(component, {})

    def metric(self, name, **labels):
        samples = act(self, "metrics")["metrics"]
        return sum(each["value"] for each in samples if each["name"] == name and labels.items() <= each["labels"].items())

    def tcp_connection_count(self):
        """The established TCP connections to and from other nodes."""
        sockets = [line.split() for line in self.machine.run("netstat -tn")[1].splitlines() if "ESTABLISHED" in line]
        peers = {f"{NETWORK}.{number}" for number in range(1, SIZE + 1)}
        return sum(fields[4].partition(":")[0] in peers for fields in sockets)


class Cluster:
    """The machines run from `__enter__` on; `run` starts the nodes."""

    def __init__(self, directory):
        self.directory = directory
        self.switch = Switch()
        self.nodes = []
        self.cleanup = contextlib.ExitStack()

    def __enter__(self):
        authority = Authority(self.directory / "authority")
        addresses = ["127.0.0.1", *(f"{NETWORK}.{number}" for number in range(1, SIZE + 1))]
        certificate, key = authority.issue("node", names=",".join(f"IP:{each}" for each in addresses))
        files = {"node.pem": certificate, "node.key": key, "root.pem": authority.root}
        tokens = {}
        # The stranger's token is only in an access list of its own.
        for name, role, listed in [("admin", "admin", "peer"), ("peer", "peer", "peer"), ("stranger", "peer", "stranger")]:
            files[f"{listed}-list"] = self.directory / f"{listed}-list"
            done = try_marble("token", name, "--role", role, "--file", files[f"{listed}-list"])
            assert done.returncode == 0, done.stderr
            tokens[name] = done.stdout.strip()
            files[f"{name}-token"] = tokens[name].encode()
        initramfs = self.directory / "initramfs"
        image.write_initramfs(initramfs, {f"etc/marble/{name}": content for name, content in files.items()})

        with self.cleanup:
            self.cleanup.callback(initramfs.unlink)
            for number in range(1, SIZE + 1):
                machine = Machine(number, self.directory, initramfs, self.switch)
                self.cleanup.callback(machine.switch_off)
                self.nodes.append(Node(machine, Access(authority.root.read_bytes(), tokens["admin"])))
            for node in self.nodes:
                node.machine.run("chown -R marble /etc/marble && chmod 600 /etc/marble/*")
            self.cleanup = self.cleanup.pop_all()
        return self

    def __exit__(self, *_):
        self.cleanup.close()

    def run(self, *modes):
        """Starts or restarts nodes so that they have these `rdma` settings, and waits until all are ready."""
        for node, mode in zip(self.nodes, modes, strict=True):
            if node.settings not in (None, (mode, "peer")):
                assert node.stop() == 0, node.log()
            if node.settings is None:
                node.start(mode)
        for node in self.nodes:
            eventually(lambda node=node: "ready endpoint=" in node.log(), f"node {node.number} has started")
            eventually(lambda node=node: act(node, "health")["ready"], f"node {node.number} is ready")

    def leader(self):
        def find():
            statuses = ((node, status_of(node, timeout=30)) for node in self.nodes if node.settings)
            return next((node for node, status in statuses if status and status["groups"][0]["role"] == "leader"), None)

        return eventually(find, "a leader is elected")

    def others(self, node):
        return [each for each in self.nodes if each is not node]
