"""Choose the files and directories that make up a service's configuration.

A *source* is listed whether or not it exists here, because it may exist on another node.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from posixpath import basename, dirname, join, normpath
from typing import Final

from pcsx.common.start_guards import GUARD_FILE
from pcsx.readiness.machine.excuses import PATH_PATTERN
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.start_checks import StartCheck

VOLATILE_DIRECTORIES: Final = (
    "/run/",
    "/var/run/",
    "/var/lock/",
    "/var/log/",
    "/var/cache/",
    "/dev/",
    "/proc/",
    "/sys/",
)

_TEMPORARY_DIRECTORIES: Final = ("/tmp/", "/var/tmp/", "/var/spool/")
_PACKAGED_DIRECTORIES: Final = ("/usr/", "/bin/", "/sbin/", "/lib/")
_CONFIG_NAME: Final = re.compile(
    r".*(\.(conf|config|cfg|cnf|ini|json|toml|ya?ml|xml|hcl|env|properties|py|sh|js|rb|pl|php)"
    r"|/[A-Z][a-z]+file)"
)
_NOT_CONFIG_NAME: Final = re.compile(
    r".*(~|\.(log(\.\d+)?|pid|lock|leases?|state|cache|db|sqlite3?|db-wal|db-shm|jar|pyc"
    r"|bak|old|orig|sw[op]|tmp|(dpkg|ucf)-\w+|rpm(new|save|orig)|before-pcsx(\.\d+)?))"
)
"""Logs, data, compiled programs, and the leftovers of editors, package managers and volumes."""
_OUTPUT_OPTION: Final = re.compile(r"-(?!.*(conf|cfg)).*(pid|log|state|data|db|out|cache|sock)")
_SHARED_IN_ETC: Final = re.compile(
    r"/|/etc(/(cron\..*|rc.*\.d|(init|pam|logrotate|apparmor|profile|rsyslog|sudoers|sysctl"
    r"|tmpfiles|modprobe|modules-load|ld\.so\.conf|bash_completion|insserv\.conf)\.d"
    r"|NetworkManager|X11|alternatives|apt|dbus-1|default|firewalld|hostname|hosts|init|localtime"
    r"|logcheck|machine-id|network|pcsx|pki|ppp|resolv\.conf|resolvconf|runit|security|selinux"
    r"|ssl|ssl/certs|sv|sysconfig|systemd|udev|ufw|xdg))?"
)
"""What belongs to the machine or to many packages, and so may differ without affecting a service.
"""
_IDENTITY: Final = re.compile(
    r"/(etc/(hostname|hosts|machine-id|resolv\.conf|fstab|crypttab|passwd|shadow|group|gshadow"
    r"|ssh/ssh_host_.*|iscsi/initiatorname\.iscsi|(network|netplan|pcsx)/.*)|var/lib/pcsx(-files|-replaced)?/.*)"
)
"""What makes a machine itself. With another node's version, it might not boot or rejoin."""
_INTERPRETER: Final = re.compile(r"(ba|da|k|z)?sh|env|java|node|perl|(python|ruby|php)[\d.]*")

_RELEASES: Final = "/opt/pcsx-releases/"
_NAMED_PATH: Final = re.compile(rb"(?<![\w./$})*])(?<![\w.]-)/[\w.@+*-]+(?:/[\w.@+*-]+)+")
_KEY_OR_SETTINGS: Final = re.compile(
    r"/etc/[^/*]+[/.].*"
    r"|.*\.(pem|crt|cert?|der|key|pub|p12|pfx|jks|keytab|htpasswd|conf|env)"
    r"|(?!/var/).*\.(cfg|cnf|ini|toml|ya?ml)"
)
"""Outside /etc, only its name tells such a file from the service's data."""
_SYSTEM_FILES: Final = re.compile(
    r"/etc/((alternatives|apt|ca-certificates|cron[^/]*|crypto-policies|init\.d|ld\.so[^/]*|pam\.d"
    r"|pki/ca-trust|security|selinux|ssh|sudoers\.d|sysctl[^/]*|systemd|udev)(/.*)?"
    r"|(nsswitch|host|gai)\.conf|ssl/(private|openssl\.cnf)|pki/tls(/certs|/private|/cert\.pem)?"
    r"|letsencrypt|.*/(ca-certificates|ca-bundle[^/]*|ssl-cert-snakeoil)\.(crt|pem|key))"
)
"""What a service's configuration may name, although the system maintains it on each node."""

BINARY_HEADERS: Final = (b"\x7fELF", b"SQLite format 3\0")
"""Programs differ between architectures, and databases are data."""
_COMMENT: Final = re.compile(rb"\s*(#(\s.*)?)?", re.DOTALL)
"""An empty line or a comment. `#!` and `#include` have an effect, so a space must follow."""
_DISABLED_LINE: Final = re.compile(rb"^[ \t]*(#|;|//).*", re.MULTILINE)


def listed_in_meta(check: StartCheck, attribute: str) -> list[str]:
    """Return the entries of a meta *attribute*, which commas separate."""
    entries = (entry.strip() for entry in dict(check.meta).get(attribute, "").split(","))
    return [normpath(entry) for entry in entries if entry]


def can_be_configuration(path: str) -> bool:
    """Return whether the name of *path* allows that it is a service's configuration."""
    if basename(path) == GUARD_FILE:  # a node that runs an older release has none
        return False
    return not (_NOT_CONFIG_NAME.fullmatch(path) or _SHARED_IN_ETC.fullmatch(path))


def belongs_to_machine(path: str) -> bool:
    """Return whether *path* must never be copied from another node, even if a service uses it."""
    is_packaged = path.startswith(_PACKAGED_DIRECTORIES) and "/local/" not in path
    return is_packaged or path.startswith(VOLATILE_DIRECTORIES) or bool(_IDENTITY.fullmatch(path))


def is_in_release(path: str) -> bool:
    """Return whether *path* is part of a deployed release, which is the same on all nodes."""
    return path.startswith(_RELEASES)


def can_be_copied(path: str) -> bool:
    """Return whether the source *path* may follow its service to another node."""
    is_plain = path.startswith("/") and path == normpath(path)
    return is_plain and not (belongs_to_machine(path) or is_in_release(path))


def without_comments(content: bytes) -> bytes:
    """Return what is compared. Tools such as Ansible write the host and the time into a comment."""
    return b"\n".join(line for line in content.split(b"\n") if not _COMMENT.fullmatch(line))


def list_named_paths(content: bytes) -> list[str]:
    """Return the certificates, keys and further settings that a file's *content* refers to.

    They need not exist, and may be patterns with `*`.
    """
    if b"\0" in content:
        return []

    matches = _NAMED_PATH.findall(_DISABLED_LINE.sub(b"", content))
    paths = dict.fromkeys(normpath(match.decode()) for match in matches)
    return [path for path in paths if can_be_named(path)]


def can_be_named(path: str) -> bool:
    """Return whether *path* belongs to a service's configuration if that refers to it."""
    if path.startswith(_TEMPORARY_DIRECTORIES) or _SYSTEM_FILES.fullmatch(path):
        return False
    is_config = _KEY_OR_SETTINGS.fullmatch(path)
    return bool(is_config) and can_be_configuration(path) and can_be_copied(path)


def sources_of_unit(name: str, loaded_files: Sequence[str]) -> list[str]:
    """Return where the unit *name* is defined, given its fragment and its drop-ins on this node."""
    template = re.sub(r"@.*\.", "@.", name)
    sources = [f"/etc/systemd/system.control/{name}.d"]
    for unit in (name, template):
        sources += (f"/etc/systemd/system/{unit}", f"/etc/systemd/system/{unit}.d")

    for path in loaded_files:
        is_drop_in = dirname(path).endswith(".d")
        sources.append(dirname(path) if is_drop_in else path)

    # The cluster's own drop-in below /run exists only where the unit is running.
    return [path for path in sources if not path.startswith(VOLATILE_DIRECTORIES)]


def sources_of_command(node: MachineFacts, argv: Sequence[str], directory: str) -> Iterator[str]:
    """Yield the configuration files and scripts that *argv* names when it runs in *directory*."""
    # A distribution's programs differ during each upgrade, but a local start script should not.
    program = argv[0]
    is_packaged = program.startswith(_PACKAGED_DIRECTORIES) and "/local/" not in program
    if program.startswith("/") and not is_packaged:
        yield program

    # Splitting again finds the arguments inside `sh -c "..."`.
    for previous, word in pairwise(" ".join(argv).split()):
        option, _, value = word.rpartition("=")
        if _OUTPUT_OPTION.match(option or previous):
            continue

        if directory.startswith("/") and re.fullmatch(r"[\w.][\w./@+-]*", value):
            paths = [join(directory, value)]
        else:
            paths = PATH_PATTERN.findall(value)

        for path in map(normpath, paths):
            # A word that names no file might be a password, which must not be published.
            is_path = node.kind(path) or (value.startswith("/etc/") and path.startswith("/etc/"))
            if is_path and _is_config_argument(path):
                yield path


def _is_config_argument(path: str) -> bool:
    if path.startswith((*VOLATILE_DIRECTORIES, *_TEMPORARY_DIRECTORIES)):
        return False
    if path.startswith("/var/") and path.endswith((".json", ".xml")):
        return False  # there, these formats usually hold data
    is_config = path.startswith("/etc/") or _CONFIG_NAME.fullmatch(path)
    return bool(is_config) and can_be_configuration(path)


def sources_by_name(name: str) -> list[str]:
    """Return the customary places in /etc for the program or service *name*."""
    name = basename(name).removesuffix(".service").partition("@")[0]
    if not name or _INTERPRETER.fullmatch(name):
        return []
    places = (name, f"{name}.conf", f"{name}.d", f"default/{name}", f"sysconfig/{name}")
    return [path for place in places if can_be_configuration(path := f"/etc/{place}")]


def sources_of_package(node: MachineFacts, unit_file: str) -> list[str]:
    """Return the files and directories in /etc of the package that has installed *unit_file*."""
    if not unit_file.startswith(_PACKAGED_DIRECTORIES):
        return []

    # dpkg records the path with or without /usr, so it gets a pattern.
    pattern = "*" + unit_file.removeprefix("/usr")
    owner = re.search(r"(?m)^([\w.+-]+)\S*: /", node.query("deb-owner", pattern).out)
    listing = node.query("deb-files", owner[1]) if owner else node.query("rpm-files", unit_file)

    entries = re.findall(r"(?m)^/etc/[^/\n]+", listing.out)
    return sorted(set(filter(can_be_configuration, entries)))


def sources_of_server(paths: Sequence[str]) -> list[str]:
    """Return the *paths* that a known server reads, without those inside another of them."""
    sources = {path for path in map(normpath, paths) if can_be_configuration(path)}
    return sorted(path for path in sources if dirname(path) not in sources)
