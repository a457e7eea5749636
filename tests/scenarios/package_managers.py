"""Real apt and dnf with scratch roots and local repositories. Their gates come from the packages that users install."""

import os
import subprocess

from shell import ROOT, require

# Each test package NAME is built from the source package NAME-source.
SPEC = """Name: {name}-source
Version: {version}
Release: 1
Summary: A test package
License: MIT
BuildArch: noarch
%description
A test package.
%package -n {name}
Summary: A test package
%description -n {name}
A test package.
%install
mkdir -p %{{buildroot}}/opt
echo {name} >%{{buildroot}}/opt/{name}
%files -n {name}
/opt/{name}
"""


class PackageManager:
    """The gate's package is unpacked into `self.gate`, and packages are installed into `self.root`."""

    def __init__(self, work, connection=""):
        self.work, self.dir = work, work.dir / self.kind
        self.gate, self.root = self.dir / "gate", self.dir / "root"
        self.gate.mkdir(parents=True)
        self.root.mkdir()
        # A script stands in for the binary, which would take long to compress.
        (self.dir / "quorate").write_text(f'#!/bin/sh\nexec {os.environ["QUORATE_BIN"]} "$@"\n')
        (self.dir / "quorate").chmod(0o755)
        require("go")
        subprocess.run([ROOT / "tools/package", self.kind, "quorate", "."], cwd=self.dir, check=True)
        self.unpack_gate()
        self.command = f"{self.gate}/usr/bin/quorate-gate"
        work.sh(f"{self.command} context add ledger {connection or work.reader()}")

    def relocate(self, path):
        text = (self.gate / path).read_text()
        for prefix in ["/usr/bin/quorate-gate", "/etc/quorate-gate/repositories.toml"]:
            text = text.replace(prefix, f"{self.gate}{prefix}")
        (self.gate / path).write_text(text)

    def configure(self, *rules):
        """Each rule is a pattern and the text of a gate policy, or None."""
        directory, text = self.gate / "etc/quorate-gate", ""
        for number, (pattern, policy) in enumerate(rules):
            (directory / f"{number}.toml").write_text(f'ledger = "{self.work.ledger}"\n{policy}')
            text += f'[[repository]]\nmatch = "{pattern}"\ngate = "{"none" if policy is None else f"{number}.toml"}"\n'
        (directory / "repositories.toml").write_text(text)

    def installed(self):
        return sorted(path.name for path in self.root.glob("opt/*"))

    def install(self, packages, refused=False, variables=""):
        """Returns the output, and checks that a refused transaction changes nothing."""
        before = self.installed()
        output = self.work.sh(f"{variables} {self.program} install {packages}", self.failure if refused else 0)
        assert (self.installed() == before) == refused, output
        return output

    def remove(self, packages):
        self.work.sh(f"{self.program} remove {packages}")


class Apt(PackageManager):
    kind, failure, purl = "apt", 100, "pkg:deb/debian/{}@1.0"

    def unpack_gate(self):
        require("apt-ftparchive")
        self.work.sh(f"dpkg-deb -x {self.dir}/quorate-apt_*.deb {self.gate}")
        self.relocate("etc/apt/apt.conf.d/10quorate")
        for directory in ["var/lib/dpkg", "var/cache/apt/archives/partial", "var/log/apt", "etc/apt/preferences.d"]:
            (self.root / directory).mkdir(parents=True)
        (self.root / "var/lib/dpkg/status").touch()
        (self.dir / "apt.conf").write_text(f"""Dir "{self.root}";
            Dir::State::status "{self.root}/var/lib/dpkg/status";
            Dir::Etc::parts "{self.gate}/etc/apt/apt.conf.d";
            APT::Sandbox::User "root";
            DPkg::Options {{ "--root={self.root}"; "--log={self.dir}/dpkg.log"; "--force-not-root"; }};""")
        self.program = f"APT_CONFIG={self.dir}/apt.conf apt-get -qy"

    def build(self, name, repository="ours"):
        tree, pool = self.dir / "build" / name, self.dir / repository / "pool"
        for directory in [tree / "DEBIAN", tree / "opt", pool]:
            directory.mkdir(parents=True, exist_ok=True)
        (tree / "opt" / name).write_text(f"{name} from {repository}")
        fields = f"Package: {name}\nVersion: 1.0\nArchitecture: all\nMaintainer: Test <test@example.org>\n"
        (tree / "DEBIAN/control").write_text(f"{fields}Source: {name}-source\nDescription: a test package\n")
        self.work.sh(f"dpkg-deb --root-owner-group -Zgzip --build {tree} {pool}")
        return pool / f"{name}_1.0_all.deb"

    def publish(self, repository="ours", uri=None):
        """Returns the argument that notarizes the repository, and its name in the gate's configuration."""
        directory = self.dir / repository
        self.work.sh(f"""cd {directory}; mkdir -p dists/stable/main/binary-all
            apt-ftparchive packages pool | xz >dists/stable/main/binary-all/Packages.xz
            xz -dk dists/stable/main/binary-all/Packages.xz
            apt-ftparchive release dists/stable >Release; mv Release dists/stable""")
        uri = uri or f"file:{directory}"
        with (self.root / "etc/apt/sources.list").open("a") as sources:
            sources.write(f"deb [trusted=yes arch=all] {uri} stable main\n")
        self.work.sh(f"{self.program} update")
        return f"apt://{uri.removeprefix('file:')}/dists/stable", uri

    def use_source(self, uri, deb822=False):
        """Makes this URI the only source. The repository must have been published."""
        etc = self.root / "etc/apt"
        (etc / "sources.list.d").mkdir(exist_ok=True)
        stanza = f"Types: deb\nURIs: {uri}\nSuites: stable\nComponents: main\nArchitectures: all\nTrusted: yes\n"
        (etc / "sources.list").write_text("" if deb822 else f"deb [trusted=yes arch=all] {uri} stable main\n")
        (etc / "sources.list.d/only.sources").write_text(stanza if deb822 else "")
        self.work.sh(f"{self.program} clean; {self.program} update --error-on=any")


class Dnf(PackageManager):
    kind, failure, purl = "dnf", 1, "pkg:rpm/almalinux/{}@1.0-1?epoch=0"

    def unpack_gate(self):
        self.work.sh(f"cd {self.gate}; rpm2archive - <{self.dir}/quorate-dnf-*.rpm | tar -xz")
        self.relocate("etc/dnf/plugins/quorate.conf")
        self.site = next(self.gate.rglob("quorate_dnf.py")).parent
        (self.dir / "dnf.conf").write_text(
            f"[main]\nreposdir=/dev/null\ngpgcheck=0\npluginpath={self.site}/dnf-plugins\n"
            f"pluginconfpath={self.gate}/etc/dnf/plugins\n"
        )
        options = f"-y --config {self.dir}/dnf.conf --installroot {self.root} --releasever 1"
        self.program = f"PYTHONPATH={self.site} PYTHONDONTWRITEBYTECODE=1 dnf {options}"

    def __init__(self, work, connection=""):
        for tool in ["dnf", "rpmbuild", "createrepo_c"]:
            require(tool)
        super().__init__(work, connection)

    def build(self, name, repository="ours"):
        (self.dir / f"{name}.spec").write_text(SPEC.format(name=name, version="1.0"))
        places = [f"_topdir {self.dir}/build", f"_dbpath {self.dir}/db", f"_rpmdir {self.dir}/{repository}"]
        defines = " ".join(f"--define '{it}'" for it in [*places, "__os_install_post %{nil}"])
        self.work.sh(f"rpmbuild -bb {defines} {self.dir}/{name}.spec")
        return self.dir / repository / "noarch" / f"{name}-1.0-1.noarch.rpm"

    def publish(self, repository="ours", uri=None):
        directory = self.dir / repository
        self.work.sh(f"createrepo_c --no-database {directory}")
        with (self.dir / "dnf.conf").open("a") as configuration:
            configuration.write(f"[{repository}]\nname={repository}\nbaseurl={uri or directory.as_uri()}\n")
        return f"yum://{uri or directory}", repository
