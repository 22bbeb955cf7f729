"""The entry point of every installation.  It imports no library, so it can name a missing one."""

import shlex
import sys
from pathlib import Path

# The package of each module, for pip and for apt.
LIBRARIES = {
    "cryptography": ("cryptography", "python3-cryptography"),
    "google": ("protobuf", "python3-protobuf"),
    "grpc": ("grpcio", "python3-grpcio"),
    "psycopg": ("psycopg[binary]", "python3-psycopg"),
    "socks": ("PySocks", "python3-socks"),
    "urllib3": ("urllib3", "python3-urllib3"),
    "yaml": ("PyYAML", "python3-yaml"),
}


def install_hint(module: str) -> str:
    if Path(sys.prefix, "pipx_metadata.json").exists():
        return 'Run "pipx reinstall storectl".'
    if sys.prefix != sys.base_prefix or any(Path(__file__).parents[1].glob("storectl-*.dist-info")):
        command = shlex.join([sys.executable, "-m", "pip", "install", LIBRARIES[module][0]])
        return f'Run "{command}".'
    return f"Install the packages {' '.join(debian for _, debian in LIBRARIES.values())}."


def main() -> int:
    try:
        from storectl import cli

        return cli.main()
    except ModuleNotFoundError as error:
        module = str(error.name).partition(".")[0]
        if module not in LIBRARIES:
            raise
        sys.exit(f"storectl: error: {error}\nstorectl: hint: {install_hint(module)}")


if __name__ == "__main__":
    sys.exit(main())
