"""Build the rpm packages into dist/: `make rpm`. Needs rpmbuild, pip and access to PyPI.

pcsx and the libraries in bundled.txt are installed in /usr/lib/pcsx, a virtual environment that
takes cryptography and lxml from the system. Nothing is compiled, so any Linux can build them all.
"""

import argparse
import gzip
import re
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from pathlib import Path
from typing import Any, Final, NamedTuple

HERE: Final = Path(__file__).resolve().parent
CHECKOUT: Final = HERE.parents[1]
PYPROJECT: Final = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())
SYSTEMS: Final = tomllib.loads((HERE / "systems.toml").read_text())
ENVIRONMENT: Final = "usr/lib/pcsx"
CLUSTER_UNITS: Final = ("pcsx.service", "pcsx-corosync.service", "pcsx-sbd.service")
"""The units that start the entry point with the SELinux label cluster_exec_t."""

_SKIP_UNNEEDED: Final = shutil.ignore_patterns(
    "__pycache__", "*.so", "*.c", "*.h", "*.pxd", "*.pxi", "*.pyx", ".hash", "tests", "licenses"
)
_LICENSE_FILE: Final = re.compile("LICEN[CS]E|COPYING|NOTICE|AUTHORS")


class Library(NamedTuple):
    """A line of bundled.txt."""

    name: str
    version: str
    license: str


def read_bundled() -> list[Library]:
    """Return the libraries that the package bundles."""
    lines = (HERE / "bundled.txt").read_text().splitlines()
    return [Library(*re.split("==|  # ", line)) for line in lines if line and line[0] != "#"]


def package_version() -> str:
    """Return the version. Between releases it sorts by commit time, before the coming release."""
    version = str(PYPROJECT["project"]["version"])
    commit_time = _git("log", "-1", "--format=%cd", "--date=format:%Y%m%d%H%M%S")
    if commit_time and not _git("describe", "--exact-match", "--tags", "--match", "v*"):
        return f"{version}~git{commit_time}"
    return version


def _git(*arguments: str) -> str:
    if shutil.which("git") is None:
        return ""
    result = subprocess.run(["git", *arguments], cwd=CHECKOUT, capture_output=True, text=True)
    return result.stdout.strip() if result.returncode == 0 else ""


def dependency_tags(system: dict[str, Any]) -> list[str]:
    """Return the spec's lines for what the package takes from *system*, and what it bundles."""
    minimum = dict(line.split(">=") for line in PYPROJECT["project"]["dependencies"])
    prefix = system["prefix"]
    return [
        f"Requires: {prefix} /usr/bin/python{system['python']}",
        *(f"Requires: {prefix}-{name} >= {minimum[name]}" for name in system["libraries"]),
        *(f"Provides: bundled(python3dist({name})) = {pin}" for name, pin, _ in read_bundled()),
    ]


def license_expression() -> str:
    """Return the SPDX expression for pcsx and everything that it bundles."""
    names = {name for library in read_bundled() for name in library.license.split(" AND ")}
    return " AND ".join(sorted(names | {"Apache-2.0"}))


def download_libraries(target: Path) -> None:
    """Unpack the bundled libraries into *target*."""
    options = ["--quiet", "--disable-pip-version-check", "--no-deps", "--no-compile"]
    options += ["--only-binary=:all:", f"--target={target}", f"--requirement={HERE}/bundled.txt"]
    _run(sys.executable, "-m", "pip", "install", *options)
    shutil.rmtree(target / "bin", ignore_errors=True)


def stage_environment(tree: Path, libraries: Path, python: str) -> None:
    """Write the virtual environment for that version of Python below *tree*."""
    environment = tree / ENVIRONMENT
    modules = environment / f"lib/python{python}/site-packages"
    shutil.copytree(libraries, modules, ignore=_SKIP_UNNEEDED)
    shutil.copytree(CHECKOUT / "pcsx", modules / "pcsx", ignore=_SKIP_UNNEEDED)
    for module in modules.rglob("*.py"):
        # Modules are never executed, and the system's `python3` is often not ours.
        if (source := module.read_bytes()).startswith(b"#!"):
            module.write_bytes(b"#\n" + source.partition(b"\n")[2])
    (environment / "pyvenv.cfg").write_text(
        "home = /usr/bin\ninclude-system-site-packages = true\n"
    )
    command = (CHECKOUT / "contrib/packaging/command").read_text()
    command = command.replace("#!/usr/bin/python3", f"#!/{ENVIRONMENT}/bin/python3")
    # Two files, because a link would have the SELinux label of its target.
    for path in (tree / "usr/bin/pcsx", environment / "bin/pcsx"):
        path.parent.mkdir(parents=True)
        path.write_text(command)
    (environment / "bin/python3").symlink_to(f"../../../bin/python{python}")


def stage_data(tree: Path) -> None:
    """Write the units, man pages, completions, settings and manual below *tree*."""
    for directory, patterns in PYPROJECT["tool"]["setuptools"]["data-files"].items():
        for pattern in patterns:
            _copy(tree / "usr" / directory, *CHECKOUT.glob(pattern))
    for page in list(tree.glob("usr/share/man/*/*")):
        Path(f"{page}.gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    for name in CLUSTER_UNITS:
        unit = tree / "usr/lib/systemd/system" / name
        unit.write_text(unit.read_text().replace("=/usr/bin/pcsx ", f"=/{ENVIRONMENT}/bin/pcsx "))
    _copy(tree / "etc/pcsx", CHECKOUT / "contrib/pcsx.toml")
    _copy(tree / "usr/share/pcsx", CHECKOUT / "contrib/packaging/hooks", HERE / "selinux-module")
    _copy(tree / "usr/share/selinux/packages", CHECKOUT / "contrib/selinux/pcsx.cil")
    documents = (CHECKOUT / "debian/pcsx.docs").read_text().split()
    _copy(tree / "usr/share/doc/pcsx", *(CHECKOUT / name for name in documents))


def stage_licenses(tree: Path, libraries: Path) -> None:
    """Write the licence texts of pcsx and of each bundled library below *tree*."""
    licenses = tree / "usr/share/licenses/pcsx"
    _copy(licenses, CHECKOUT / "LICENSE")
    for metadata in libraries.glob("*.dist-info"):
        texts = [
            *metadata.glob("licenses/*"),
            *(path for path in metadata.iterdir() if _LICENSE_FILE.match(path.name)),
        ]
        if not texts:
            sys.exit(f"{metadata.stem} has no licence text, so it cannot be bundled")
        _copy(licenses / metadata.stem, *texts)


def _copy(directory: Path, *sources: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for source in sources:
        if source.is_dir():
            shutil.copytree(source, directory / source.name)
        else:
            shutil.copyfile(source, directory / source.name)


def set_permissions(tree: Path) -> None:
    """Make directories and scripts executable, whatever the builder's umask is."""
    for path in tree.rglob("*"):
        if not path.is_symlink():
            is_executable = path.is_dir() or path.read_bytes().startswith(b"#!")
            path.chmod(0o755 if is_executable else 0o644)


def link_duplicates(directory: Path) -> None:
    """Replace files of equal content below *directory* by hard links, as rpmlint demands."""
    originals: dict[bytes, Path] = {}
    for path in sorted(directory.rglob("*")):
        if path.is_file() and (original := originals.setdefault(path.read_bytes(), path)) != path:
            path.unlink()
            path.hardlink_to(original)


def build_package(name: str, libraries: Path, release: str, output: Path) -> Path:
    """Build the package for the system *name*, and return its file in *output*."""
    with tempfile.TemporaryDirectory() as directory:
        tree = Path(directory, "tree")
        tags = Path(directory, "dependencies")
        stage_environment(tree, libraries, SYSTEMS[name]["python"])
        stage_data(tree)
        stage_licenses(tree, libraries)
        set_permissions(tree)
        link_duplicates(tree / ENVIRONMENT / "lib")
        link_duplicates(tree / "usr/share/licenses")
        tags.write_text("".join(f"{tag}\n" for tag in dependency_tags(SYSTEMS[name])))
        macros = {
            "_topdir": directory,
            "pcsx_tree": tree,
            "pcsx_dependencies": tags,
            "pcsx_pause": CHECKOUT / "contrib/packaging/pause",
            "pcsx_version": package_version(),
            "pcsx_release": f"{release}.{name}",
            "pcsx_license": license_expression(),
            "pcsx_date": time.strftime("%a %b %d %Y", time.gmtime()),
        }
        defines = (f"--define={macro} {value}" for macro, value in macros.items())
        _run("rpmbuild", "-bb", *defines, str(HERE / "pcsx.spec"))
        (package,) = Path(directory).glob("RPMS/noarch/*.rpm")
        output.mkdir(parents=True, exist_ok=True)
        for previous in output.glob(f"pcsx-*.{name}.noarch.rpm"):
            previous.unlink()
        return Path(shutil.copy(package, output))


def _run(*command: str) -> None:
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if result.returncode:
        sys.exit(f"{result.stdout}{command[0]} failed with status {result.returncode}")


def main() -> None:
    """Build the packages that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="*", help=f"{', '.join(SYSTEMS)} (default: all)")
    parser.add_argument("--release", default="1", help="the package's release number")
    parser.add_argument("--output", type=Path, default=CHECKOUT / "dist")
    options = parser.parse_args()
    if unknown := [name for name in options.systems if name not in SYSTEMS]:
        parser.error(f"unknown system {unknown[0]}; choose from {', '.join(SYSTEMS)}")
    if shutil.which("rpmbuild") is None:
        sys.exit("rpmbuild is not installed. Install the package rpm-build, or on Debian rpm.")
    with tempfile.TemporaryDirectory() as directory:
        download_libraries(Path(directory))
        for name in options.systems or SYSTEMS:
            print(build_package(name, Path(directory), options.release, options.output))


if __name__ == "__main__":
    main()
