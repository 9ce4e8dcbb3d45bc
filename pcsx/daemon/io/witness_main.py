"""The command line of `pcsx witness`."""

import argparse
import asyncio
import sys
from collections.abc import Callable

from pcsx.daemon.io import journal, witness, witness_commands
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.errors import Failed, PcsxError
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.system.imports import complete_imports

EXIT_SETTINGS = 2
EXIT_USAGE = 64
WITNESS_STATE = "/var/lib/pcsx-witness"
WITNESS_PORT = 5451


def witness_parser() -> argparse.ArgumentParser:
    """Return the parser of the arguments of `pcsx witness`."""
    parser = argparse.ArgumentParser(
        prog="pcsx witness",
        description=(
            "Run a witness, which provides a tie-breaking vote for clusters with an even number "
            "of nodes, such as two-node clusters. Run it on a machine outside the cluster. One "
            "witness can serve any number of clusters."
        ),
        epilog=(
            "Example: run pcsx witness and pcsx witness token on this machine, and then run pcsx "
            "quorum witness add TOKEN on a cluster node. Exit status: 0 for success, 1 for "
            "failure, 2 for invalid settings, 64 for an invalid command line."
        ),
        allow_abbrev=False,
    )

    parser.add_argument(
        "do",
        nargs="?",
        default="run",
        choices=("run", "token", "tokens", "revoke", "status", "forget", "can-restart"),
        help=(
            "run: run the witness in the foreground (default); token: print a token that enrolls "
            "one cluster; tokens: list the valid tokens; revoke: revoke a token; status: list the "
            "clusters; forget: delete a cluster's state while the witness is stopped; "
            "can-restart: fail if a cluster needs the vote of the witness now"
        ),
    )
    cluster_help = "the cluster's UUID (for forget), or a token id or 'all' (for revoke)"
    parser.add_argument("cluster", nargs="?", default="", help=cluster_help)

    state_dir_help = (
        f"the directory for the witness's identity and votes (default: {WITNESS_STATE})"
    )
    parser.add_argument("--state-dir", metavar="DIR", default=WITNESS_STATE, help=state_dir_help)
    address_help = "the address to listen on and to include in tokens (default: all)"
    parser.add_argument("--address", metavar="ADDRESS", default="", help=address_help)
    port_help = f"the TCP port (default: {WITNESS_PORT})"
    parser.add_argument("--port", metavar="N", type=int, default=WITNESS_PORT, help=port_help)

    parser.add_argument(
        "--for", metavar="TIME", dest="ttl", default="1h", help="a token's lifetime"
    )
    cipher_help = (
        "the cipher suite of the cluster that will use the token (default: 'fips' in FIPS mode, "
        "otherwise 'default')"
    )
    parser.add_argument(
        "--cipher", choices=[suite.value for suite in CipherSuite], help=cipher_help
    )

    parser.add_argument(
        "--json", action="store_true", help=("print the output of status and token as JSON")
    )
    return parser


def witness_main(arguments: list[str], acts: Callable[[str], bool] = lambda _what: True) -> int:
    """Run the witness daemon or the given subcommand; return the exit status.

    *acts* is asked before any change, and returns False in a dry run.
    """
    try:
        options = witness_parser().parse_args(arguments)
    except SystemExit as stop:
        return 0 if not stop.code else EXIT_USAGE
    only_reads = options.do in ("tokens", "status", "can-restart")
    if not only_reads and not acts(" ".join(["run pcsx witness", *arguments])):
        return 0
    try:
        return _run_witness_command(options)
    except PcsxError as error:
        sys.stderr.write(f"Error: {error}\n" + (f"  {error.hint}\n" if error.hint else ""))
        return EXIT_SETTINGS if options.do == "run" else 1
    except OSError as error:
        sys.stderr.write(f"Error: {error.filename or options.address}: {error.strerror or error}\n")
        return EXIT_SETTINGS if options.do == "run" else 1


def _run_witness_command(options: argparse.Namespace) -> int:
    suites = usable_suites()
    if not 0 < options.port < 65536:
        raise Failed(f"{options.port} is not a valid port", "Use a port between 1 and 65535.")

    if options.do == "run":
        journal.make_nonblocking()
        settings = witness.WitnessSettings(options.state_dir, options.address, options.port)
        complete_imports()  # a failing disk must not delay a vote
        return asyncio.run(witness.WitnessDaemon(settings).run())

    witness_commands.run(options, suites)
    return 0
