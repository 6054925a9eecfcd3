"""A local etcd cluster of Debian's etcd-server, with its data on disk and fsync on."""

import json
import shutil
import urllib.request
from pathlib import Path

from .processes import Process, free_ports, wait_until


class EtcdCluster:
    """Three members on loopback. Backend and log are etcd's defaults: every commit is synced.

    With a `rig.network.Network`, member `i` runs on a new host `i + 1` and has a peer URL on each path.
    """

    def __init__(self, directory, members=3, flags=(), network=None):
        self.directory = Path(directory)
        self.flags = list(flags)
        self.network = network
        self.commands = []
        ports = free_ports(2 * members)
        self.client_ports, self.peer_ports = ports[:members], ports[members:]
        self.processes = []

    @property
    def endpoints(self):
        return ",".join(f"127.0.0.1:{port}" for port in self.client_ports)

    def start(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        peer_urls = [self._peer_urls(i) for i in range(len(self.peer_ports))]
        initial = ",".join(f"n{i}={url}" for i, urls in enumerate(peer_urls) for url in urls)
        for i, (client, urls) in enumerate(zip(self.client_ports, peer_urls, strict=True)):
            launcher = []
            if self.network is not None:
                self.network.add(i + 1)
                self.network.expose(i + 1, client)
                launcher = self.network.launcher(i + 1)
            arguments = [
                *launcher, "etcd",
                "--name", f"n{i}",
                "--data-dir", self.directory / f"n{i}",
                "--listen-client-urls", f"http://127.0.0.1:{client}",
                "--advertise-client-urls", f"http://127.0.0.1:{client}",
                "--listen-peer-urls", ",".join(urls),
                "--initial-advertise-peer-urls", ",".join(urls),
                "--initial-cluster", initial,
                "--initial-cluster-token", "benchmark",
                "--quota-backend-bytes", str(8 << 30),
                "--log-level", "error",
                *self.flags,
            ]  # fmt: skip
            self.commands.append((arguments, self.directory / f"n{i}.log"))
            self.processes.append(Process(*self.commands[i]))
        wait_until(self.is_healthy, 30, "etcd has a leader")
        return self

    def _peer_urls(self, member):
        hosts = ["127.0.0.1"]
        if self.network is not None:
            hosts = [self.network.address(member + 1, path) for path in range(self.network.paths)]
        return [f"http://{host}:{self.peer_ports[member]}" for host in hosts]

    def restart(self, member):
        """Starts a member again that was killed."""
        self.processes[member] = Process(*self.commands[member])

    def is_healthy(self):
        try:
            address = f"http://127.0.0.1:{self.client_ports[0]}/health"
            with urllib.request.urlopen(address, timeout=2) as response:
                return json.load(response)["health"] == "true"
        except OSError:
            return False

    def stop(self):
        for process in self.processes:
            process.terminate()
        self.processes = []
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop()
