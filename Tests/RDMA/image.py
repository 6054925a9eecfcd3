"""What the emulated machines boot: Debian's kernel, and an initramfs with busybox, rdma-core and `marble`."""

import lzma
import re
import shutil
import stat
import subprocess
from pathlib import Path

from rig.processes import ROOT, binary

#: Where `Scripts/setup.sh rdma` has unpacked the packages of the kernel and busybox.
GUEST = ROOT / ".build/rdma/guest"
LIBRARIES = Path("/usr/lib/x86_64-linux-gnu")
MODULES = ["virtio_pci", "virtio_net", "virtio_console", "crc32_generic", "rdma_rxe", "rdma_ucm"]

# eth0 leads to the other machines, and eth1 to the test. The kernel's command line sets $address.
INIT = """#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
export PATH=/bin
mkdir /proc /sys /tmp /data
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs -o mode=1777 tmpfs /data
for module in /modules/*; do insmod $module; done
ip link set lo up
ip link set eth0 mtu 4200 up
ip address add $address/24 dev eth0
ip link set eth1 up
ip route add $gateway dev eth1
rdma link add rxe0 type rxe netdev eth0
chmod 666 /dev/infiniband/*
until [ -e /dev/vport*p2 ]; do sleep 0.1; done
ln -s /dev/vport*p1 /dev/control
ln -s /dev/vport*p2 /dev/node-log
exec sh <>/dev/control >&0 2>&0
"""


def kernel():
    (path,) = GUEST.glob("boot/vmlinuz-*")
    return path


def write_initramfs(path, more_files):
    """Writes the initramfs. `more_files` maps further paths in it to their content."""
    programs = {"bin/marble": binary("marble"), "bin/rdma": shutil.which("rdma")}
    (provider,) = LIBRARIES.glob("libibverbs/librxe-*.so")
    loaded = [LIBRARIES / "librdmacm.so.1", provider]
    files = {name: Path(source) for name, source in programs.items()}
    files["bin/busybox"] = GUEST / "bin/busybox"
    files[str(provider).lstrip("/")] = provider
    for library in [loaded[0], *_dependencies([*programs.values(), *loaded])]:
        # The loader is found by its path; everything else in a folder that the loader searches by default.
        is_loader = library.name.startswith("ld-linux")
        files[str(library if is_loader else LIBRARIES / library.name).lstrip("/")] = library
    for number, module in enumerate(_modules()):
        content = module.read_bytes()
        files[f"modules/{number:02}.ko"] = lzma.decompress(content) if module.suffix == ".xz" else content
    files["etc/libibverbs.d/rxe.driver"] = Path("/etc/libibverbs.d/rxe.driver")
    files["etc/passwd"] = b"root:x:0:0::/:/bin/sh\nmarble:x:1000:1000::/data:/bin/sh\n"
    files["etc/group"] = b"root:x:0:\nmarble:x:1000:\n"
    files["init"] = INIT.encode()
    _write_cpio(path, files | more_files)


def _output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def _dependencies(programs):
    return {Path(each) for each in re.findall(r"(/\S+) \(0x", _output("ldd", *programs))}


def _modules():
    """The module files, each after its dependencies."""
    version = kernel().name.removeprefix("vmlinuz-")
    listing = _output("/sbin/modprobe", "--dirname", GUEST, "--set-version", version, "--show-depends", "--all", *MODULES)
    return [Path(each) for each in dict.fromkeys(re.findall(r"^insmod (.*\.ko(?:\.xz)?)", listing, re.MULTILINE))]


def _write_cpio(path, files):
    """Writes an archive in cpio's "newc" format."""
    folders = sorted({str(folder) for name in files for folder in Path(name).parents} - {"."})
    entries = [(name, stat.S_IFDIR, b"") for name in folders]
    entries += [(name, stat.S_IFREG, content) for name, content in files.items()]
    with open(path, "wb") as archive:
        for inode, (name, kind, source) in enumerate([*entries, ("TRAILER!!!", 0, b"")], start=1):
            content = source.read_bytes() if isinstance(source, Path) else source
            encoded = name.encode() + b"\0"
            fields = [inode, kind | 0o755, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(encoded), 0]
            for part in (b"070701" + b"".join(b"%08x" % each for each in fields) + encoded, content):
                archive.write(part)
                archive.write(bytes(-archive.tell() % 4))
