"""`make runtime`: build what the deb, the rpm and the standalone binary carry.

    python3 build.py OUTPUT

The runtime is conda-forge's Python, the libraries in bundled.txt, and pcsx. It needs only glibc,
and runs from any directory. OUTPUT gets three entries:

    runtime    the directory tree
    launcher   the start of the standalone binary
    command    the `pcsx` command of the packages
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

HERE: Final = Path(__file__).resolve().parent
CHECKOUT: Final = HERE.parents[1]
BUNDLED: Final = HERE / "bundled.txt"
SOURCES: Final = ("README.md", "LICENSE", "pyproject.toml", "completions", "contrib", "man", "pcsx")
PYTHON: Final = "3.15"
STDLIB: Final = f"lib/python{PYTHON}"
GLIBC_MINOR: Final = 28
"""The oldest supported glibc is 2.28, as in RHEL 8 and Debian 10."""
MACHINE: Final = os.uname().machine

_TOOLS: Final = {
    "micromamba": "download it from https://mamba.readthedocs.io/, and put it on your PATH",
    "cc": "install the package gcc, for example with: sudo apt install gcc",
    "objdump": "install the package binutils",
    "strip": "install the package binutils",
}
_CONDA_PLATFORMS: Final = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
_CHANNEL: Final = ("--override-channels", "--channel", "conda-forge")
_CRYPTOGRAPHY: Final = re.compile(r"(?m)^cryptography==\S+")
_FIPS_LIBRARY: Final = "libpcsx-kernel-fips.so.1"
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
_SYSTEM_PATHS: Final = {
    b"/ssl/certs": b"/etc/ssl/certs",  # Debian, SUSE, RHEL 10
    b"/ssl/cert.pem": b"/etc/pki/tls/cert.pem",  # RHEL 8 and 9
    # Debian's openssl.cnf, and the providers that it activates. For others, see kernel_fips.c.
    b"/ssl": b"/usr/lib/ssl",
    b"/lib/ossl-modules": f"/usr/lib/{MACHINE}-linux-gnu/ossl-modules".encode(),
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
    """Install Python, cryptography and the build's own tools in the directory *conda*."""
    options = ("--yes", "--quiet", "--no-pyc", "--prefix", conda)
    sysroot = f"sysroot_{_CONDA_PLATFORMS[MACHINE]}=2.{GLIBC_MINOR}"
    packages = (f"python={PYTHON}", "pip", "patchelf", "zlib", sysroot)
    run("micromamba", "create", *options, *_CHANNEL, *packages)

    # It has the stable ABI, but its dependencies would hold Python back. pip installs those.
    (requirement,) = _CRYPTOGRAPHY.findall(BUNDLED.read_text())
    search = json.loads(run("micromamba", "search", "--json", *_CHANNEL, requirement))
    url = next(build["url"] for build in search["result"]["pkgs"] if _has_stable_abi(build))
    run("micromamba", "install", *options, url)


def _has_stable_abi(build: dict[str, list[str]]) -> bool:
    return any(name.startswith("_python_abi3_support") for name in build["depends"])


def compile_c(conda: Path, target: Path, *inputs: str | Path) -> None:
    """Compile a program or library against the oldest supported glibc."""
    (sysroot,) = conda.glob("*-conda-linux-gnu/sysroot")
    paths = (f"--sysroot={sysroot}", f"-B{sysroot}/usr/lib64", f"-L{sysroot}/usr/lib64")
    options = ("-O2", "-s", "-Wall", "-D_FORTIFY_SOURCE=2", "-Wl,-z,relro,-z,now")
    run("cc", *options, *paths, f"-I{conda}/include", "-o", target, *inputs)


def copy_python(conda: Path, runtime: Path) -> None:
    """Copy the interpreter, its standard library, and the scripts that start pcsx."""
    unused = shutil.ignore_patterns(*_UNUSED)
    shutil.copytree(conda / STDLIB, runtime / STDLIB, ignore=unused, dirs_exist_ok=True)
    (runtime / "bin").mkdir()
    shutil.copy(conda / "bin/python3", runtime / "bin")
    shutil.copy(HERE / "start.py", runtime / "bin")
    shutil.copy(CHECKOUT / "contrib/packaging/pause", runtime / "bin")


def install_pcsx(conda: Path, runtime: Path) -> None:
    """Install pcsx and its libraries, from wheels that run on the oldest supported glibc."""
    pip = (conda / "bin/python3", "-I", "-m", "pip", "--quiet", "--disable-pip-version-check")
    wheels = conda.with_name("wheels")
    run(*pip, "wheel", "--no-deps", "--wheel-dir", wheels, copy_sources(conda.with_name("pcsx")))

    requirements = conda.with_name("requirements.txt")
    requirements.write_text(_CRYPTOGRAPHY.sub("", BUNDLED.read_text()))
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, GLIBC_MINOR + 1))]
    platforms = ("--only-binary=:all:", *(f"--platform={tag}_{MACHINE}" for tag in tags))
    run(*pip, "download", "--no-deps", *platforms, "--dest", wheels, "--requirement", requirements)

    # Without an index, pip fails if a dependency is missing from bundled.txt or is too old there.
    install = (*pip, "install", "--no-index", "--root-user-action=ignore")
    run(*install, "--dry-run", "--find-links", wheels, "pcsx[web]")
    options = ("--no-deps", "--ignore-installed", "--no-compile", "--no-warn-script-location")
    run(*install, *options, "--prefix", runtime, *sorted(wheels.iterdir()))
    shutil.rmtree(runtime / "bin")

    modules = runtime / STDLIB / "site-packages"
    for directory in (conda / STDLIB).glob("site-packages/cryptography*"):
        shutil.copytree(directory, modules / directory.name)
    for origin in modules.glob("*.dist-info/direct_url.json"):
        origin.unlink()
    # This optional speedup is the only user of the C++ library.
    for module in modules.glob("frozenlist/*.so"):
        module.unlink()


def copy_sources(target: Path) -> Path:
    """Copy what the wheel is built from, because setuptools writes into its source directory."""
    target.mkdir()
    for name in SOURCES:
        (CHECKOUT / name).copy_into(target, preserve_metadata=True)
    return target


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
        return _SYSTEM_PATHS.get(string[1], unusable).ljust(len(string[0]), b"\0")

    return re.sub(re.escape(prefix) + rb"([^\0]*)", replace, data)


def relocate(conda: Path, runtime: Path) -> None:
    """Remove debugging symbols and the build's directory from conda-forge's files."""
    files = [file for file in elf_files(runtime) if "site-packages" not in file.parts]
    run("strip", "--strip-unneeded", *files)
    for file in files:
        file.write_bytes(replace_prefix(file.read_bytes(), bytes(conda)))
    for file in (runtime / STDLIB).glob("_sysconfigdata*.py"):
        # Jobs are scheduled by systemd, so both must have the same time zone rules.
        text = file.read_text().replace(f"{conda}/share/zoneinfo", "/usr/share/zoneinfo")
        file.write_text(text.replace(str(conda), "/nonexistent"))


def add_fips_library(conda: Path, runtime: Path) -> None:
    """Compile kernel_fips.c, and have each module that uses OpenSSL load it."""
    library = runtime / "lib" / _FIPS_LIBRARY
    options = ("-shared", "-fPIC", f"-Wl,-soname,{_FIPS_LIBRARY}")
    compile_c(conda, library, *options, HERE / "kernel_fips.c", conda / "lib/libcrypto.so")
    for module in (runtime / STDLIB).rglob("*.so"):
        if re.search(r"NEEDED +lib(crypto|ssl)\.", run("objdump", "--private-headers", module)):
            run(conda / "bin/patchelf", "--add-needed", _FIPS_LIBRARY, module)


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
        "-f",
        "-j0",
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


def build(work: Path, output: Path) -> None:
    """Build in the empty directory *work*, and put the results into the new directory *output*."""
    # The name is long, so that `replace_prefix` has room for its paths.
    conda = work / "conda-environment-of-the-runtime"
    runtime = output / "runtime"
    output.mkdir(parents=True)
    create_environment(conda)
    compile_c(conda, output / "launcher", HERE.parent / "onefile/launcher.c", conda / "lib/libz.a")
    compile_c(conda, output / "command", HERE / "command.c")

    install_pcsx(conda, runtime)
    copy_python(conda, runtime)
    copy_libraries(conda, runtime)
    relocate(conda, runtime)
    add_fips_library(conda, runtime)
    copy_licenses(conda, runtime)
    check_symbols([output / "launcher", output / "command", *elf_files(runtime)])
    compile_modules(conda, runtime)


def check_tools() -> None:
    """Exit with a list of the missing tools, and how to get each."""
    missing = [f"  {tool}: {advice}" for tool, advice in _TOOLS.items() if not shutil.which(tool)]
    if missing:
        sys.exit("\n".join(["Error: building the runtime needs these tools:", *missing]))


def main() -> None:
    """Build into the directory that the command line names, which must not exist."""
    if MACHINE not in _CONDA_PLATFORMS:
        sys.exit(f"Error: the runtime cannot be built for {MACHINE}")
    check_tools()

    with tempfile.TemporaryDirectory() as work:
        build(Path(work).resolve(), Path(sys.argv[1]).resolve())


if __name__ == "__main__":
    main()
