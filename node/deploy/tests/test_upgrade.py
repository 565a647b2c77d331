"""What dpkg does to rushroom.toml when it installs, upgrades and purges the package without a terminal.

The packaging script and the maintainer scripts are the real ones, around a tiny program in place of `rushroom`. dpkg
runs under bubblewrap on an empty root directory, so these tests need neither root nor a build.
"""

import re
import subprocess
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
DEFAULT_CONFIG = (HERE.parent / "debian/rushroom.toml").read_text()
OPERATOR_CONFIG = "[node]\nid = 2\n"
# It answers the packaging script's `-V`, `--version`, `admin completion SHELL` and `man --out DIR`.
PROGRAM = r"""
#include <stdio.h>
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv) {
  if (!strcmp(argv[1], "man")) return execlp("sh", "sh", "-c", "mkdir -p \"$0\"; : >\"$0/rushroom.1\"", argv[3], NULL);
  puts(strcmp(argv[1], "-V") ? "commit: 0000000" : "rushroom 1.0.0");
}
"""


class Host:
    def __init__(self, root: Path):
        self.root = root
        self.config = root / "etc/rushroom/rushroom.toml"
        for directory in ("etc", "var/lib/dpkg", "usr/local/sbin"):
            (root / directory).mkdir(parents=True)
        # An unprivileged user namespace has only one user.
        (root / "etc/passwd").write_text("root:x:0:0::/:\nrushroom:x:0:0::/:\n")
        (root / "etc/group").write_text("root:x:0:\nrushroom:x:0:\n")
        (root / "usr/local/sbin/adduser").symlink_to("/bin/true")

    def attempt(self, *args) -> subprocess.CompletedProcess:
        command = ["bwrap", "--unshare-all", "--uid", "0", "--gid", "0", "--bind", self.root, "/", "--dev", "/dev"]
        # The machine's programs appear outside /usr, which is left to the package.
        for path in ("/bin", "/sbin", "/lib", "/lib64", *(arg for arg in args if isinstance(arg, Path))):
            command += ["--ro-bind-try", path, path]
        command += ["--setenv", "PATH", "/usr/local/sbin:/sbin:/bin", "--setenv", "LC_ALL", "C"]
        command += ["dpkg", "--force-depends", *args]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def dpkg(self, *args) -> None:
        result = self.attempt(*args)
        assert result.returncode == 0, result.stdout + result.stderr

    def overwrite_config(self) -> None:
        self.config.write_text(OPERATOR_CONFIG)
        self.config.chmod(0o640)

    def assert_config_kept(self) -> None:
        assert self.config.read_text() == OPERATOR_CONFIG
        assert self.config.stat().st_mode & 0o777 == 0o640


def repackage(current: Path, version: str, *, conffile: bool) -> Path:
    """Makes another version, with another default configuration."""
    tree = current.with_name(version)
    subprocess.run(["dpkg-deb", "--raw-extract", current, tree], check=True)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {version}", control.read_text()))
    (default,) = tree.rglob("rushroom.toml")
    default.write_text(f"# The default of {version}\n")
    if conffile:
        # As in releases 0.2.0 to 0.4.0, whose maintainer scripts leave the file to dpkg.
        default.rename(tree / "etc/rushroom/rushroom.toml")
        (tree / "DEBIAN/conffiles").write_text("/etc/rushroom/rushroom.toml\n")
        for script in ("postinst", "prerm", "postrm"):
            (tree / "DEBIAN" / script).unlink()
    subprocess.run(["dpkg-deb", "--root-owner-group", "-Znone", "--build", tree], check=True)
    return current.with_name(f"{version}.deb")


@pytest.fixture(scope="module")
def packages(tmp_path_factory) -> dict[str, Path]:
    program = tmp_path_factory.mktemp("packages") / "rushroom"
    current = program.with_name("current.deb")
    subprocess.run(["cc", "-xc", "-", "-o", program], input=PROGRAM, text=True, check=True)
    subprocess.run([HERE / "build-package", program, current], check=True)
    return {
        "older": repackage(current, "0.3.0", conffile=True),
        "released": repackage(current, "0.4.0", conffile=True),
        "current": current,
        "next": repackage(current, "2.0.0", conffile=False),
    }


@pytest.fixture
def host(tmp_path) -> Host:
    return Host(tmp_path)


def test_the_first_installation_writes_the_default(host, packages):
    host.dpkg("--install", packages["current"])
    assert host.config.read_text() == DEFAULT_CONFIG
    assert host.config.stat().st_mode & 0o777 == 0o644


def test_the_first_installation_keeps_a_provisioned_file(host, packages):
    host.config.parent.mkdir()
    host.overwrite_config()
    host.dpkg("--install", packages["current"])
    host.assert_config_kept()


def test_the_first_installation_keeps_a_link_to_a_file_that_is_not_mounted_yet(host, packages):
    host.config.parent.mkdir()
    host.config.symlink_to("mount/rushroom.toml")
    host.dpkg("--install", packages["current"])
    assert host.config.is_symlink()


@pytest.mark.parametrize("path", ["current next", "released current next", "released current released current"])
@pytest.mark.parametrize("options", [[], ["--force-confnew"]], ids=["plain", "confnew"])
def test_upgrades_and_a_rollback_keep_the_operators_file(host, packages, path, options):
    first, *later = path.split()
    host.dpkg("--install", packages[first])
    host.overwrite_config()
    for name in later:
        host.dpkg(*options, "--install", packages[name])
        host.assert_config_kept()


def test_a_downgrade_to_a_release_that_was_never_installed_keeps_the_file_with_confold(host, packages):
    host.dpkg("--install", packages["current"])
    host.overwrite_config()
    host.dpkg("--force-confold", "--install", packages["released"])
    host.assert_config_kept()


def test_an_upgrade_repairs_a_release_that_stopped_at_the_prompt(host, packages):
    host.dpkg("--install", packages["older"])
    host.overwrite_config()
    assert "conffile prompt" in host.attempt("--install", packages["released"]).stderr
    host.dpkg("--install", packages["current"])
    host.assert_config_kept()


def test_an_upgrade_keeps_an_unedited_conffile(host, packages):
    host.dpkg("--install", packages["released"])
    before = host.config.read_text()
    host.dpkg("--install", packages["current"])
    assert host.config.read_text() == before


@pytest.mark.parametrize("first", ["released", "current"])
def test_an_upgrade_does_not_replace_a_deleted_file(host, packages, first):
    host.dpkg("--install", packages[first])
    host.config.unlink()
    host.dpkg("--install", packages["next"])
    assert not host.config.exists()


@pytest.mark.parametrize("first", ["released", "current"])
def test_only_a_purge_deletes_the_file(host, packages, first):
    host.dpkg("--install", packages[first])
    host.overwrite_config()
    secret = host.config.with_name("cluster.secret")
    secret.touch()
    host.dpkg("--install", packages["current"])
    host.dpkg("--remove", "rushroom")
    host.dpkg("--install", packages["current"])
    host.assert_config_kept()
    host.dpkg("--purge", "rushroom")
    assert list(host.config.parent.iterdir()) == [secret]
