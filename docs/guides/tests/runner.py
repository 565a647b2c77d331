"""Executes a guide's steps with bash, in a network namespace, and checks their output."""

import contextlib
import os
import shlex
import signal
import subprocess
from pathlib import Path

from expect import matches
from page import Command, FilePart, Step

REPO = Path(__file__).resolve().parents[3]
TIMEOUT_S = 300
# A first run downloads and compiles the client generators.
INSTALL_TIMEOUT_S = 1200
# Holds each command's output, as LINE.out and LINE.err, and an empty LINE.ok once it has succeeded.
RESULTS = ".results"

PRELUDE = """\
set -euo pipefail
shopt -s inherit_errexit
wait_until() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || { echo "waited 60 s for: $*" >&2; return 1; }
    sleep 0.05
  done
}
"""


class GuideFailed(AssertionError):
    """A command failed, or printed something other than its guide shows."""


def run(steps: list[Step], directory: Path, variables: dict[str, str], timeout_s: float = TIMEOUT_S) -> None:
    """Runs the steps in an empty directory: first those that need the network, then the others without one."""
    (directory / RESULTS).mkdir()
    installs = [step for step in steps if isinstance(step, Command) and step.needs_network]
    last_install = installs[-1].line if installs else 0
    online = [step for step in steps if step in installs or (isinstance(step, FilePart) and step.line < last_install)]
    offline = [step for step in steps if step not in online]
    run_shell(["bash"], online, directory, variables, INSTALL_TIMEOUT_S)
    without_proxies = {name: value for name, value in variables.items() if not name.lower().endswith("_proxy")}
    run_shell([str(REPO / ".ci/netns"), "bash"], offline, directory, without_proxies, timeout_s)


def run_shell(
    shell: list[str], steps: list[Step], directory: Path, variables: dict[str, str], timeout_s: float
) -> None:
    script = directory / RESULTS / "script.sh"
    script.write_text(PRELUDE + "".join(to_bash(step, directory) for step in steps))
    process = subprocess.Popen(
        [*shell, script], cwd=directory, env=variables, stdin=subprocess.DEVNULL, start_new_session=True
    )
    try:
        ending = f"exited with status {process.wait(timeout_s)}"
    except subprocess.TimeoutExpired:
        ending = f"was still running after {timeout_s} s"
    finally:
        # The shell's process group includes the servers that it left running.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    for step in steps:
        if isinstance(step, Command):
            check(step, directory, ending)


def to_bash(step: Step, directory: Path) -> str:
    if isinstance(step, FilePart):
        path = shlex.quote(step.path)
        return f'mkdir -p "$(dirname {path})"\nprintf %s {shlex.quote(step.text)} >>{path}\n'
    result = shlex.quote(str(directory / RESULTS / str(step.line)))
    # `set -e` ignores a failure of `a` in `a && b`, so the block's own status is checked too.
    return f"{{\n{step.script}}} >{result}.out 2>{result}.err\n(exit $?)\n: >{result}.ok\n"


def check(command: Command, directory: Path, ending: str) -> None:
    result = directory / RESULTS / str(command.line)
    printed, errors = (read(result.with_suffix(suffix)) for suffix in (".out", ".err"))
    if not result.with_suffix(".ok").exists():
        problem = f"the shell {ending}"
    elif command.output and not matches(command.output, printed):
        problem = f"the output differs\n--- expected\n{command.output.text.rstrip()}"
    else:
        return
    raise GuideFailed(
        f"line {command.line}: {problem}\n--- stdout\n{printed}\n--- stderr\n{errors}\n"
        f"--- commands\n{command.script}--- files and logs are in {directory}"
    )


def read(path: Path) -> str:
    return path.read_text(errors="replace").rstrip() if path.exists() else ""
