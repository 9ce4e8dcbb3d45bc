"""`make onefile`: build the standalone binary, with conda-forge's Python and PyPI's wheels.

    python3 build.py CHECKOUT TARGET

The file has three parts:

1. The launcher, from `launcher.c`.
2. The runtime, as a gzip stream. Each entry is a line `MODE SIZE PATH`, followed by its content.
3. Three strings that each end in a zero byte: the build's id, which is a digest of the first two
   parts; the offset of the runtime; and `pcsx-bin`.
"""

import gzip
import hashlib
import io
import json
import os
import re
import shutil
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

HERE: Final = Path(__file__).parent
PYTHON: Final = "3.15"
STDLIB: Final = f"lib/python{PYTHON}"
GLIBC_MINOR: Final = 28
"""The oldest supported glibc is 2.28, as in RHEL 8 and Debian 10."""
SIZE_MAX: Final = 70_000_000
MACHINE: Final = os.uname().machine

_TOOLS: Final = {
    "micromamba": "download it from https://mamba.readthedocs.io/, and put it on your PATH",
    "cc": "install the package gcc, for example with: sudo apt install gcc",
    "objdump": "install the package binutils",
    "strip": "install the package binutils",
}
_CONDA_PLATFORMS: Final = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
_GLIBC_LIBRARY: Final = re.compile(r"lib(c|m|dl|rt|util|pthread|gcc_s)\.so\.\d|ld-linux.*")
"""The parts of glibc, and libgcc_s, which glibc itself needs."""
_UNUSED: Final = (
    "__pycache__",
    "site-packages",
    "config-3*",
    "*.orig",
    "_sysconfigdata_*conda*",
    "ensurepip",
    "venv",
    "idlelib",
    "*tkinter*",
    "turtle*",
    "pydoc_data",
    "_pyrepl",
    "test",
    "_test*",
    "*xx*",
    "_ctypes_test*",
    "*sqlite3*",
    "*curses*",
    "readline.*",
    "_uuid.*",
)
"""Parts of the standard library that are left out, and with them libraries such as GNU Readline."""
_TRUST_STORES: Final = {
    b"/ssl/certs": b"/etc/ssl/certs",  # Debian, SUSE, RHEL 10
    b"/ssl/cert.pem": b"/etc/pki/tls/cert.pem",  # RHEL 8 and 9
}
_LICENSE_FILE: Final = re.compile("LICEN[CS]E|COPYING|NOTICE|AUTHORS")


def run(*words: str | Path) -> str:
    """Run a command, and return its output."""
    environment = os.environ | {"CONDA_OVERRIDE_GLIBC": f"2.{GLIBC_MINOR}", "LC_ALL": "C.UTF-8"}
    result = subprocess.run(words, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if result.returncode:
        sys.exit(f"{result.stdout}Error: {words[0]} exited with status {result.returncode}")
    return result.stdout


def create_environment(conda: Path) -> None:
    """Install Python, and what the launcher is linked with, in the directory *conda*."""
    sysroot = f"sysroot_{_CONDA_PLATFORMS[MACHINE]}=2.{GLIBC_MINOR}"
    run(
        "micromamba",
        "create",
        "--yes",
        "--quiet",
        "--prefix",
        conda,
        "--override-channels",
        "--channel",
        "conda-forge",
        f"python={PYTHON}",
        "pip",
        "zlib",
        sysroot,
    )


def compile_launcher(conda: Path, launcher: Path) -> None:
    """Compile the launcher against the oldest supported glibc."""
    (sysroot,) = conda.glob("*-conda-linux-gnu/sysroot")
    run(
        "cc",
        "-O2",
        "-s",
        "-Wall",
        f"--sysroot={sysroot}",
        f"-B{sysroot}/usr/lib64",
        f"-L{sysroot}/usr/lib64",
        f"-I{conda}/include",
        "-o",
        launcher,
        HERE / "launcher.c",
        conda / "lib/libz.a",
    )


def copy_python(conda: Path, runtime: Path) -> None:
    """Copy the interpreter and its standard library."""
    shutil.copytree(conda / STDLIB, runtime / STDLIB, ignore=shutil.ignore_patterns(*_UNUSED))
    (runtime / "bin").mkdir(exist_ok=True)
    shutil.copy(conda / "bin/python3", runtime / "bin")
    shutil.copy(HERE / "start.py", runtime / "bin")


def install_pcsx(conda: Path, checkout: Path, runtime: Path) -> None:
    """Install pcsx and its libraries, from wheels that run on the oldest supported glibc."""
    pip = (conda / "bin/python3", "-I", "-m", "pip", "--quiet", "--disable-pip-version-check")
    wheels = runtime.with_name("wheels")
    run(*pip, "wheel", "--no-deps", "--wheel-dir", wheels, checkout)
    (wheel,) = wheels.iterdir()
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, GLIBC_MINOR + 1))]
    run(
        *pip,
        "download",
        "--only-binary=:all:",
        *(f"--platform={tag}_{MACHINE}" for tag in tags),
        "--constraint",
        HERE.parent / "rpm/bundled.txt",
        "--dest",
        wheels,
        f"{wheel}[web]",
    )
    run(
        *pip,
        "install",
        "--no-index",
        "--find-links",
        wheels,
        "--ignore-installed",
        "--no-compile",
        "--no-warn-script-location",
        "--root-user-action=ignore",
        "--prefix",
        runtime,
        "pcsx[web]",
    )
    for script in (runtime / "bin").iterdir():
        if script.name not in ("python3", "start.py"):
            script.unlink()
    shutil.copy(HERE.parent / "packaging/pause", runtime / "bin")
    # This optional speedup is the only user of the C++ library.
    for module in (runtime / STDLIB).glob("site-packages/frozenlist/*.so"):
        module.unlink()


def elf_files(runtime: Path) -> list[Path]:
    """Return the interpreter and all shared libraries."""
    return [runtime / "bin/python3", *runtime.rglob("*.so"), *runtime.rglob("*.so.[0-9]*")]


def copy_libraries(conda: Path, runtime: Path) -> None:
    """Copy each library that the runtime needs, except glibc, to the interpreter's RPATH."""
    while True:
        files = elf_files(runtime)
        needed = set(re.findall(r"NEEDED +(\S+)", run("objdump", "--private-headers", *files)))
        missing = {name for name in needed if not _GLIBC_LIBRARY.fullmatch(name)}
        missing -= {file.name for file in files}
        if not missing:
            return
        for name in missing:
            shutil.copy(conda / "lib" / name, runtime / "lib")


def replace_prefix(data: bytes, prefix: bytes) -> bytes:
    """Return the program *data* with other paths in place of those below *prefix*.

    OpenSSL would otherwise load its configuration and certificates from the build's temporary
    directory, which any user can create on a node.
    """

    def replace(string: re.Match[bytes]) -> bytes:
        unusable = string[0].replace(prefix, b"/nonexistent")
        return _TRUST_STORES.get(string[1], unusable).ljust(len(string[0]), b"\0")

    return re.sub(re.escape(prefix) + rb"([^\0]*)", replace, data)


def relocate(conda: Path, runtime: Path) -> None:
    """Remove debugging symbols and the build's directory from conda-forge's files."""
    files = [file for file in elf_files(runtime) if "site-packages" not in file.parts]
    run("strip", "--strip-unneeded", *files)
    for file in files:
        file.write_bytes(replace_prefix(file.read_bytes(), bytes(conda)))
    for file in (runtime / STDLIB).glob("_sysconfigdata*.py"):
        file.write_bytes(file.read_bytes().replace(bytes(conda), b"/nonexistent"))


def _components(conda: Path, runtime: Path) -> Iterator[tuple[str, Path, list[Path]]]:
    """Yield each package in the runtime, with a directory and the licence texts below it."""
    for record in conda.glob("conda-meta/*.json"):
        package = json.loads(record.read_text())
        if any((runtime / name).is_file() for name in package["files"]):
            directory = Path(package["extracted_package_dir"], "info/licenses")
            yield f"{package['name']}-{package['version']}", directory, list(directory.rglob("*"))
    for metadata in (runtime / STDLIB).glob("site-packages/*.dist-info"):
        texts = [path for path in metadata.iterdir() if _LICENSE_FILE.match(path.name)]
        texts += [*metadata.glob("licenses/**/*"), *metadata.glob("sboms/*")]
        yield metadata.stem, metadata, texts


def copy_licenses(conda: Path, runtime: Path) -> None:
    """Collect the licence of each package in the runtime."""
    for name, directory, texts in _components(conda, runtime):
        if not texts:
            sys.exit(f"Error: {name} has no licence text")
        for text in filter(Path.is_file, texts):
            relative = str(text.relative_to(directory)).removeprefix("licenses/")
            target = runtime / "licenses" / name / relative
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(text, target)


def compile_modules(conda: Path, runtime: Path) -> None:
    """Compile all modules, to files that stay valid although unpacking changes the times."""
    run(
        conda / "bin/python3",
        "-I",
        "-m",
        "compileall",
        "-q",
        "-s",
        runtime,
        "--invalidation-mode=unchecked-hash",
        runtime / STDLIB,
    )


def check_symbols(files: list[Path]) -> None:
    """Exit if one of *files* needs a newer glibc than the oldest supported one."""
    for file in files:
        needs = run("objdump", "--private-headers", file).partition("Version References:")[2]
        for version in re.findall(r"\bGLIBC_(\S+)", needs):
            if not version.startswith("2.") or int(version.split(".")[1]) > GLIBC_MINOR:
                sys.exit(f"Error: {file.name} needs glibc {version}")


def pack(launcher: Path, runtime: Path) -> bytes:
    """Return the content of the standalone binary."""
    output = io.BytesIO()
    offset = output.write(launcher.read_bytes())
    with gzip.GzipFile(fileobj=output, mode="wb", compresslevel=6, mtime=0) as payload:
        for path in sorted(runtime.rglob("*")):
            content = b"" if path.is_dir() else path.read_bytes()
            mode = path.stat().st_mode
            mode = stat.S_IFMT(mode) | (0o755 if mode & stat.S_IXUSR else 0o644)
            payload.write(f"{mode:o} {len(content)} {path.relative_to(runtime)}\n".encode())
            payload.write(content)
    build_id = hashlib.sha256(output.getvalue()).hexdigest()[:32]
    output.write(f"{build_id}\0{offset:016x}\0pcsx-bin\0".encode())
    return output.getvalue()


def build(checkout: Path, work: Path, target: Path) -> None:
    """Build *checkout* in the empty directory *work*, and write the binary to *target*."""
    # The name is long, so that `replace_prefix` has room for its paths.
    conda = work / "conda-environment"
    runtime = work / "runtime"
    launcher = work / "launcher"
    create_environment(conda)
    compile_launcher(conda, launcher)
    copy_python(conda, runtime)
    install_pcsx(conda, checkout, runtime)
    copy_libraries(conda, runtime)
    relocate(conda, runtime)
    copy_licenses(conda, runtime)
    check_symbols([launcher, *elf_files(runtime)])
    compile_modules(conda, runtime)
    content = pack(launcher, runtime)
    if len(content) > SIZE_MAX:
        sys.exit(f"Error: the binary has {len(content):,} bytes, and the limit is {SIZE_MAX:,}")
    target.parent.mkdir(exist_ok=True)
    target.write_bytes(content)
    target.chmod(0o755)


def check_tools() -> None:
    """Exit with a list of the missing tools, and how to get each."""
    missing = [f"  {tool}: {advice}" for tool, advice in _TOOLS.items() if not shutil.which(tool)]
    if missing:
        sys.exit("\n".join(["Error: building the standalone binary needs these tools:", *missing]))


def main() -> None:
    """Build the binary that the command line asks for."""
    if MACHINE not in _CONDA_PLATFORMS:
        sys.exit(f"Error: the standalone binary cannot be built for {MACHINE}")
    check_tools()

    with tempfile.TemporaryDirectory() as work:
        build(Path(sys.argv[1]).resolve(), Path(work).resolve(), Path(sys.argv[2]))
    print(sys.argv[2])


if __name__ == "__main__":
    main()
