"""Network namespaces without names, which disappear with their last process."""

import contextlib
import ctypes
import fcntl
import multiprocessing
import os
import shutil
import signal
import struct
import subprocess
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

CLONE_NEWNET = 0x40000000
PR_SET_PDEATHSIG = 1
TUNSETIFF = 0x400454CA
TUNSETOFFLOAD = 0x400454D0
# IFF_TUN, IFF_NO_PI and IFF_VNET_HDR: IP packets, each behind a header that describes its segments.
DEVICE_FLAGS = 0x5001
# TUN_F_CSUM and TUN_F_TSO4.
SEGMENTATION_OFFLOAD = 0x03
# The largest buffer of a TCP socket on fast lines. 1 Gbit/s with a round trip of 80 ms keeps 10 MB in flight.
FAST_BUFFER_BYTES = 32 << 20
LIBC = ctypes.CDLL(None, use_errno=True)


def missing_requirement() -> str | None:
    """Returns the reason why this machine cannot build lines, if there is one."""
    if os.geteuid() != 0:
        return "needs root"
    for program in ("ip", "openssl", "unshare"):
        if not shutil.which(program):
            return f"{program} is not installed"
    if not Path("/dev/net/tun").exists():
        return "there is no /dev/net/tun"
    if subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode != 0:
        return "cannot create a network namespace"
    return None


def end_with_parent() -> None:
    """Makes the kernel kill this process when its parent ends, however that happens."""
    check(LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL), "prctl")


def child_processes(count: int) -> ProcessPoolExecutor:
    """Returns a pool of this process's own children. With a fork server between, `end_with_parent` has no effect."""
    return ProcessPoolExecutor(count, multiprocessing.get_context("fork"))


def check(result: int, call: str) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), f"{call}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def returning() -> Iterator[None]:
    """Moves this thread back to its current namespace at the end."""
    with open("/proc/thread-self/ns/net") as home:
        try:
            yield
        finally:
            check(LIBC.setns(home.fileno(), CLONE_NEWNET), "setns")


class Namespace:
    """A host with one address. All its packets can be read from `device`, and packets for it written there."""

    def __init__(self, address: str) -> None:
        self.address = address
        with returning():
            check(LIBC.unshare(CLONE_NEWNET), "unshare")
            self.handle = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"line", DEVICE_FLAGS))
            # The device's queue is long, so that only the relay drops packets. CUBIC is the default of Linux,
            # whatever this machine prefers.
            commands = f"""link set lo up
                link set line txqueuelen 20000 up
                address add {address}/32 dev line
                route add default dev line congctl cubic
            """
            subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Puts the sockets and processes that are created meanwhile into the namespace. Do not await inside."""
        with returning():
            check(LIBC.setns(self.handle, CLONE_NEWNET), "setns")
            yield

    def tune_for_speed(self) -> None:
        """Lets one TCP connection fill a line of 1 Gbit/s.

        TCP then hands the device a millisecond's segments as one packet, as it does with a network card, so that the
        relay has few packets to carry."""
        fcntl.ioctl(self.device, TUNSETOFFLOAD, SEGMENTATION_OFFLOAD)
        with self.entered():
            for name in ("tcp_rmem", "tcp_wmem"):
                setting = Path("/proc/sys/net/ipv4", name)
                least, initial, _ = setting.read_text().split()
                setting.write_text(f"{least} {initial} {FAST_BUFFER_BYTES}")

    def forbid_bbr(self) -> None:
        """Makes new connections keep CUBIC, as on a host without BBR."""
        with self.entered():
            subprocess.run(["ip", "route", "change", "default", "dev", "line", "congctl", "lock", "cubic"], check=True)

    def probe_mtu(self) -> None:
        """Lets TCP try smaller segments when large ones get no answer."""
        with self.entered():
            Path("/proc/sys/net/ipv4/tcp_mtu_probing").write_text("1")
