"""`make rpm`: build the rpm from the results of `make runtime`. Any Linux with rpmbuild can."""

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
from typing import Final, NamedTuple

HERE: Final = Path(__file__).resolve().parent
CHECKOUT: Final = HERE.parents[1]
PYPROJECT: Final = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())
ENTRY_POINT: Final = "usr/lib/pcsx/bin/pcsx"
"""The copy of the command that has the SELinux label cluster_exec_t."""
CLUSTER_UNITS: Final = ("pcsx.service", "pcsx-corosync.service", "pcsx-sbd.service")
"""The units that start `ENTRY_POINT`."""
PYTHON_LICENSES: Final = ("0BSD", "BSD-2-Clause", "Python-2.0", "Zlib", "bzip2-1.0.6")
"""Those of Python and the C libraries that it uses, unless bundled.txt has them too."""


class Library(NamedTuple):
    """A line of bundled.txt."""

    name: str
    version: str
    license: str


def read_bundled() -> list[Library]:
    """Return the libraries that the package bundles."""
    lines = (CHECKOUT / "contrib/runtime/bundled.txt").read_text().splitlines()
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


def bundled_tags(licenses: Path) -> list[str]:
    """Return the spec's lines for what the runtime bundles. *licenses* has a directory for each."""
    components = (path.name.lower().rpartition("-") for path in sorted(licenses.iterdir()))
    libraries = {library.name.replace("-", "_") for library in read_bundled()}

    tags = [f"Provides: bundled(python3dist({name})) = {pin}" for name, pin, _ in read_bundled()]
    for name, _, version in components:
        if name not in (*libraries, "pcsx"):
            tags.append(f"Provides: bundled({name}) = {version}")
    return tags


def license_expression() -> str:
    """Return the SPDX expression for pcsx and everything that it bundles."""
    names = {name for library in read_bundled() for name in library.license.split(" AND ")}
    return " AND ".join(sorted({*names, *PYTHON_LICENSES, "Apache-2.0"}))


def stage_selinux(tree: Path) -> None:
    """Write the policy module below *tree*, and have the cluster's units enter its domain."""
    # A second file, because a link would have the label of its target.
    _copy((tree / ENTRY_POINT).parent, tree / "usr/bin/pcsx")
    for name in CLUSTER_UNITS:
        unit = tree / "usr/lib/systemd/system" / name
        unit.write_text(unit.read_text().replace("=/usr/bin/pcsx ", f"=/{ENTRY_POINT} "))
    _copy(tree / "usr/share/pcsx", HERE / "selinux-module")
    _copy(tree / "usr/share/selinux/packages", CHECKOUT / "contrib/selinux/pcsx.cil")


def stage_documents(tree: Path) -> None:
    """Write the manual and the licence below *tree*, and compress the man pages."""
    for page in list(tree.glob("usr/share/man/*/*")):
        Path(f"{page}.gz").write_bytes(gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    documents = (CHECKOUT / "debian/pcsx.docs").read_text().split()
    _copy(tree / "usr/share/doc/pcsx", *(CHECKOUT / name for name in documents))
    _copy(tree / "usr/share/licenses/pcsx", CHECKOUT / "LICENSE")


def _copy(directory: Path, *sources: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for source in sources:
        source.copy_into(directory)


def set_permissions(tree: Path) -> None:
    """Make directories and programs executable, whatever the builder's umask is."""
    for path in tree.rglob("*"):
        is_executable = path.is_dir() or path.read_bytes().startswith((b"#!", b"\x7fELF"))
        path.chmod(0o755 if is_executable else 0o644)


def build_package(build: Path, release: str, output: Path) -> Path:
    """Build the package from the directory *build*, and return its file in *output*."""
    with tempfile.TemporaryDirectory() as directory:
        tree = Path(directory, "tree")
        _run(sys.executable, str(CHECKOUT / "contrib/packaging/stage.py"), str(build), str(tree))
        stage_selinux(tree)
        stage_documents(tree)
        set_permissions(tree)

        tags = Path(directory, "bundled")
        tags.write_text("".join(f"{tag}\n" for tag in bundled_tags(build / "runtime/licenses")))
        macros = {
            "_topdir": directory,
            "pcsx_tree": tree,
            "pcsx_bundled": tags,
            "pcsx_pause": CHECKOUT / "contrib/packaging/pause",
            "pcsx_version": package_version(),
            "pcsx_release": release,
            "pcsx_license": license_expression(),
            "pcsx_date": time.strftime("%a %b %d %Y", time.gmtime()),
        }
        defines = (f"--define={macro} {value}" for macro, value in macros.items())
        _run("rpmbuild", "-bb", *defines, str(HERE / "pcsx.spec"))

        (package,) = Path(directory).glob("RPMS/*/*.rpm")
        output.mkdir(parents=True, exist_ok=True)
        for previous in output.glob("pcsx-*.rpm"):
            previous.unlink()
        return package.copy_into(output)


def _run(*command: str) -> None:
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if result.returncode:
        sys.exit(f"{result.stdout}{command[0]} failed with status {result.returncode}")


def main() -> None:
    """Build the package that the command line asks for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="the results of `make runtime`")
    parser.add_argument("output", type=Path, help="the directory for the package")
    parser.add_argument("--release", default="1", help="the package's release number")
    options = parser.parse_args()
    if shutil.which("rpmbuild") is None:
        sys.exit("rpmbuild is not installed. Install the package rpm-build, or on Debian rpm.")

    print(build_package(options.build, options.release, options.output))


if __name__ == "__main__":
    main()
