"""Emulated machines, and the Ethernet switch that connects them to each other and to nothing else."""

import collections
import contextlib
import socket
import subprocess
import threading

import image
from rig.processes import free_ports

NETWORK = "10.77.0"
GATEWAY = f"{NETWORK}.254"
PORT = 5001
ROCE_PORT = 4791


def mac(number):
    return bytes([0x52, 0x54, 0, 0, 0, number])


def protocol(frame):
    """`roce`, `tcp`, or `other` for an Ethernet frame."""
    if frame[12:14] != b"\x08\x00":
        return "other"
    transport = 14 + (frame[14] & 15) * 4
    if frame[23] == socket.IPPROTO_UDP and int.from_bytes(frame[transport + 2 : transport + 4]) == ROCE_PORT:
        return "roce"
    return "tcp" if frame[23] == socket.IPPROTO_TCP else "other"


class Switch:
    """Forwards frames between qemu's socket interfaces, counts them, and can drop RDMA traffic."""

    def __init__(self):
        self.ports = {}
        self.lock = threading.Lock()
        #: Forwarded bytes by (sender, receiver, protocol).
        self.forwarded = collections.Counter()
        #: The machines whose RoCE frames are dropped.
        self.blocked = set()
        #: Bytes to look for, and whether a frame has contained them.
        self.needle = None
        self.has_seen_needle = False

    def plug(self, number):
        """Returns the socket for a machine's interface."""
        own, other = socket.socketpair()
        with self.lock:
            self.ports[number] = (own, threading.Lock())
        threading.Thread(target=self._forward, args=(number, own), daemon=True).start()
        return other

    def byte_count(self, kind, sender=None, receiver=None):
        with self.lock:
            return sum(
                count
                for (source, target, each), count in self.forwarded.items()
                if each == kind and sender in (None, source) and receiver in (None, target)
            )

    def _forward(self, sender, own):
        with own, own.makefile("rb") as frames, contextlib.suppress(ConnectionError):
            while length := frames.read(4):
                frame = frames.read(int.from_bytes(length))
                for port, sending in self._route(sender, frame):
                    # The receiver may have been switched off.
                    with sending, contextlib.suppress(OSError):
                        port.sendall(length + frame)

    def _route(self, sender, frame):
        kind = protocol(frame)
        is_multicast = frame[0] & 1
        with self.lock:
            self.has_seen_needle |= self.needle is not None and self.needle in frame
            receivers = [each for each in self.ports if each != sender and (is_multicast or frame[:6] == mac(each))]
            if kind == "roce":
                receivers = [each for each in receivers if not {sender, each} & self.blocked]
            for each in receivers:
                self.forwarded[sender, each, kind] += len(frame)
            return [self.ports[each] for each in receivers]


class Machine:
    """A machine with the Soft-RoCE device rxe0. The test reaches its node through a forwarded port on loopback."""

    def __init__(self, number, directory, initramfs, switch):
        self.number = number
        self.address = f"{NETWORK}.{number}"
        (self.forwarded_port,) = free_ports(1)
        self.console = directory / f"console{number}.log"
        self.node_log = directory / f"node{number}.log"
        self.control, control = socket.socketpair()
        self.control.settimeout(300)
        self.replies = self.control.makefile("r")
        with control, switch.plug(number) as cable:
            forward = f"tcp:127.0.0.1:{self.forwarded_port}-{self.address}:{PORT}"
            self.process = subprocess.Popen(
                [
                    "qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-m", "1536", "-nodefaults", "-no-reboot",
                    "-display", "none", "-serial", f"file:{self.console}",
                    "-kernel", image.kernel(), "-initrd", initramfs,
                    "-append",
                    f"console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests address={self.address} gateway={GATEWAY}",
                    "-netdev", f"socket,id=fabric,fd={cable.fileno()}",
                    "-device", f"virtio-net-pci,netdev=fabric,romfile=,mac={mac(number).hex(':')}",
                    "-netdev", f"user,id=test,restrict=on,ipv6=off,net={NETWORK}.0/24,host={GATEWAY},dns={NETWORK}.253,hostfwd={forward}",
                    "-device", "virtio-net-pci,netdev=test,romfile=",
                    "-device", "virtio-serial-pci",
                    "-chardev", f"socket,id=control,fd={control.fileno()}",
                    "-device", "virtserialport,chardev=control,nr=1",
                    "-chardev", f"file,id=log,path={self.node_log}",
                    "-device", "virtserialport,chardev=log,nr=2",
                ],
                stdin=subprocess.DEVNULL,
                pass_fds=[cable.fileno(), control.fileno()],
            )  # fmt: skip

    def run(self, command, check=True):
        """Runs a command in the machine's shell, and returns its exit code and output. The first call waits for the boot."""
        self.control.sendall(f"{{ {command}\n}} </dev/null; printf '\\nexit=%d\\n' $?\n".encode())
        lines = []
        for line in self.replies:
            if line.startswith("exit="):
                code, output = int(line.removeprefix("exit=")), "".join(lines).strip()
                assert code == 0 or not check, f"`{command}` failed with {code}: {output}"
                return code, output
            lines.append(line)
        raise RuntimeError(f"machine {self.number} has stopped:\n{self.console.read_text(errors='replace')}")

    def device_counter(self, name):
        return int(self.run(f"cat /sys/class/infiniband/rxe0/ports/1/hw_counters/{name}")[1])

    def switch_off(self):
        self.process.kill()
        self.process.wait()
        self.replies.close()
        self.control.close()
