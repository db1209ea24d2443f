"""Invented facts in the form of Facter's. A node's number decides its facts, so that all runs send the same.

All nodes have the same keys. Names, addresses, ids, keys, sizes and times differ. Beyond the core facts, half of the
bytes are packages, which nodes of one role mostly share. The other half are the mounts and interfaces of containers,
each with ids of its own."""

import base64
import functools
import random

from lines.choria import compact

Facts = dict[str, object]

ROLES = ["web", "db", "cache", "queue", "build", "proxy", "search", "batch"]
SYLLABLES = "al ba cor dev er fi gno ham in jo ker lo mi net op py qt ro ssl tk ut vi wa xml yu zip".split()  # noqa: SIM905
# The share of a role's packages that are at another version on a node.
PATCHED = 0.05
CORE_MOUNTS = ["/", "/boot", "/home", "/tmp", "/var", "/var/log"]


def facts(number: int, name: str, size: int) -> Facts:
    """Returns the facts of a node, which have about `size` bytes as JSON."""
    own = random.Random(number)
    role = ROLES[number % len(ROLES)]
    containers, package_count = counts(size)
    mounts = {path: disk_mount(own, index) for index, path in enumerate(CORE_MOUNTS)}
    mounts.update(container_mount(own) for _ in range(containers))
    interfaces = dict(container_interface(own) for _ in range(containers))
    return {
        **system(own),
        **hardware(own),
        "mountpoints": mounts,
        "networking": networking(own, name, interfaces),
        "packages": packages(own, role, package_count),
        "role": role,
        "ssh": host_keys(own),
    }


@functools.cache
def counts(size: int) -> tuple[int, int]:
    """Returns the numbers of containers and of packages that bring the facts to a size."""
    if size == 0:
        return 0, 0
    sample = random.Random(0)
    half = max(0, size - len(compact(facts(0, "n0.us.example.net", 0)))) / 2
    container = len(compact([dict([container_mount(sample), container_interface(sample)]) for _ in range(100)])) / 100
    package = len(compact(role_packages(ROLES[0], 1000))) / 1000
    return round(half / container), round(half / package)


def digits(own: random.Random, length: int) -> str:
    return own.randbytes(length // 2).hex()


def uuid(own: random.Random) -> str:
    return "-".join(digits(own, length) for length in (8, 4, 4, 4, 12))


def usage(own: random.Random, total: int) -> Facts:
    used = own.randrange(total // 4096) * 4096
    return {
        "available": f"{(total - used) / 2**30:.2f} GiB",
        "available_bytes": total - used,
        "capacity": f"{used / total:.2%}",
        "size": f"{total / 2**30:.2f} GiB",
        "size_bytes": total,
        "used": f"{used / 2**30:.2f} GiB",
        "used_bytes": used,
    }


def system(own: random.Random) -> Facts:
    minor = own.choice(["9", "10", "11"])
    release = {"full": f"12.{minor}", "major": "12", "minor": minor}
    uptime = own.randrange(400 * 86400)
    return {
        "aio_agent_version": "8.10.0",
        "augeas": {"version": "1.14.1"},
        "facterversion": "4.10.0",
        "fips_enabled": False,
        "identity": {"gid": 0, "group": "root", "privileged": True, "uid": 0, "user": "root"},
        "kernel": "Linux",
        "kernelmajversion": "6.1",
        "kernelrelease": f"6.1.0-{own.randrange(28, 38)}-amd64",
        "kernelversion": "6.1.0",
        "load_averages": {period: round(own.random() * 4, 2) for period in ("15m", "1m", "5m")},
        "os": {
            "architecture": "amd64",
            "distro": {"codename": "bookworm", "description": "Debian GNU/Linux 12 (bookworm)", "release": release},
            "family": "Debian",
            "hardware": "x86_64",
            "name": "Debian",
            "release": release,
            "selinux": {"enabled": False},
        },
        "path": "/opt/puppetlabs/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "ruby": {"platform": "x86_64-linux", "sitedir": "/opt/puppetlabs/puppet/lib/ruby/site_ruby/3.2.0"},
        "system_uptime": {"days": uptime // 86400, "hours": uptime // 3600, "seconds": uptime},
        "timezone": "UTC",
    }


def hardware(own: random.Random) -> Facts:
    cores = own.choice([4, 8, 16])
    model = own.choice(["Intel(R) Xeon(R) Gold 6338 CPU @ 2.00GHz", "AMD EPYC 7543 32-Core Processor"])
    disks = {
        name: {"model": "PERC H755", "serial": digits(own, 32), "size_bytes": 960197124096, "type": "ssd"}
        for name in ("sda", "sdb")
    }
    partitions = {
        f"/dev/sda{index + 1}": {"filesystem": "ext4", "mount": path, "partuuid": uuid(own), "uuid": uuid(own)}
        for index, path in enumerate(CORE_MOUNTS)
    }
    return {
        "disks": disks,
        "dmi": {
            "bios": {"release_date": "03/14/2024", "vendor": "Dell Inc.", "version": f"1.{own.randrange(9, 14)}.2"},
            "board": {"manufacturer": "Dell Inc.", "product": "0PYXKY", "serial_number": digits(own, 14).upper()},
            "product": {"name": "PowerEdge R650", "serial_number": digits(own, 8).upper(), "uuid": uuid(own)},
        },
        "is_virtual": False,
        "memory": {"swap": usage(own, 4 << 30), "system": usage(own, cores << 32)},
        "partitions": partitions,
        "processors": {"count": cores, "isa": "x86_64", "models": [model] * cores, "physicalcount": 1},
    }


def host_keys(own: random.Random) -> Facts:
    def key(kind: str, size: int) -> Facts:
        return {
            "fingerprints": {"sha1": f"SSHFP 1 1 {digits(own, 40)}", "sha256": f"SSHFP 1 2 {digits(own, 64)}"},
            "key": base64.b64encode(kind.encode() + own.randbytes(size)).decode(),
            "type": kind,
        }

    return {"ecdsa": key("ecdsa-sha2-nistp256", 64), "ed25519": key("ssh-ed25519", 32), "rsa": key("ssh-rsa", 384)}


def interface(own: random.Random) -> Facts:
    mac = own.randbytes(6)
    address = f"fe80::{mac[:2].hex()}:{mac[2]:02x}ff:fe{mac[3]:02x}:{mac[4:].hex()}"
    netmask = "ffff:ffff:ffff:ffff::"
    return {
        "bindings6": [{"address": address, "netmask": netmask, "network": "fe80::", "scope6": "link"}],
        "duplex": "full",
        "ip6": address,
        "mac": mac.hex(":"),
        "mtu": 1500,
        "netmask6": netmask,
        "network6": "fe80::",
        "operational_state": "up",
        "scope6": "link",
        "speed": 10000,
    }


def container_interface(own: random.Random) -> tuple[str, Facts]:
    return f"veth{digits(own, 8)}", interface(own)


def networking(own: random.Random, name: str, more_interfaces: dict[str, Facts]) -> Facts:
    network = f"10.{own.randrange(16)}.{own.randrange(256)}"
    binding = {"ip": f"{network}.{own.randrange(2, 255)}", "netmask": "255.255.255.0", "network": f"{network}.0"}
    primary = {**interface(own), **binding}
    hostname, _, domain = name.partition(".")
    names = {"domain": domain, "fqdn": name, "hostname": hostname, "primary": "eth0"}
    return {**names, **primary, "interfaces": {"eth0": primary, **more_interfaces}}


def disk_mount(own: random.Random, index: int) -> Facts:
    total = own.choice([10, 20, 50, 200]) << 30
    return {**usage(own, total), "device": f"/dev/sda{index + 1}", "filesystem": "ext4", "options": ["rw", "relatime"]}


def container_mount(own: random.Random) -> tuple[str, Facts]:
    options = ["rw", "nosuid", "nodev", "noexec", "relatime", "inode64"]
    mount = {**usage(own, 1 << 30), "device": "shm", "filesystem": "tmpfs", "options": options}
    return f"/var/lib/docker/containers/{digits(own, 64)}/mounts/shm", mount


@functools.cache
def role_packages(role: str, number: int) -> dict[str, str]:
    """Returns the packages of a role with their versions. Three of four are those of all roles."""
    common, special = random.Random("common"), random.Random(role)
    versions: dict[str, str] = {}
    while len(versions) < number:
        source = common if len(versions) % 4 else special
        stem = "".join(source.choices(SYLLABLES, k=source.randrange(2, 5)))
        name = source.choice(["lib", "lib", "python3-", ""]) + stem + source.choice(["", "1", "-common", "-utils"])
        versions[name] = f"{source.randrange(9)}.{source.randrange(40)}.{source.randrange(12)}-{source.randrange(1, 6)}"
    return dict(sorted(versions.items()))


def packages(own: random.Random, role: str, number: int) -> dict[str, str]:
    versions = dict(role_packages(role, number))
    for name in own.sample(list(versions), round(number * PATCHED)):
        versions[name] += f"+deb12u{own.randrange(1, 5)}"
    return versions
