"""Scenarios of what is shipped: the manifests, the chart, and the commands in the manual.

Each group of scenarios is a generator. It yields the name of a scenario when that has passed.
"""

import json, re, shutil

from cluster import APP, Cluster, manifest
from commands import refused, run, until

MANIFESTS = "deploy/kubernetes"
GUIDE = "docs/kubernetes.md"
REFERENCE = "docs/reference/kubernetes.md"
DRY_RUN = ["kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors"]


def guide_section(world, heading):
    """A section of the guide with its subsections, starting at the text of its heading."""
    level, rest = re.search(rf"^(#+) ({heading}\n.*)", (world.root / GUIDE).read_text(), re.S | re.M).groups()
    return re.split(rf"\n#{{2,{len(level)}}} ", rest)[0]


def guide_commands(world, heading):
    """The blocks of commands in a section of the guide."""
    return re.findall(r"^```sh.*?\n(.*?)^```", guide_section(world, heading), re.S | re.M)


def sections(world, heading):
    """Runs the commands of a section, and yields each heading. Its `text` blocks must be in the output, where … stands for anything."""
    for section in guide_section(world, heading).split("\n### "):
        said = None
        for kind, block in re.findall(r"^```(\w+).*?\n(.*?)^```", section, re.S | re.M):
            if kind == "sh":
                said = run("bash", "-eo", "pipefail", "-c", f"exec 2>&1\n{block}")
                last = block.splitlines()[-1].split()
            for line in block.splitlines() if kind == "text" else []:
                pattern = ".*".join(r"\s+".join(map(re.escape, part.split())) for part in line.split("…"))
                if last[:2] == ["kubectl", "get"]:
                    # On a busy machine, a member may be in doubt for a moment.
                    until(f"kubectl shows {line!r}", lambda: re.search(pattern, run(*last)))
                else:
                    assert re.search(pattern, said), f"{GUIDE} shows {line!r}, and the output is:\n{said}"
        if said is not None:
            yield section.split("\n")[0].lower()


def install_operator(world):
    next(sections(world, "Install the operator"))


def manifests(world):
    shutil.copytree(MANIFESTS, "rendered")
    run("rendered/render", world.options.operator)
    run("diff", "-r", MANIFESTS, "rendered")
    run("helm", "lint", "--strict", f"{MANIFESTS}/chart", "--set", "cluster.origin=example")
    # A dry run leaves no namespace and no definition for the objects that need them.
    for needed in [["-k", f"{MANIFESTS}/chart/crds"], ["-f", f"{MANIFESTS}/operator/namespace.yaml"]]:
        run("kubectl", "apply", "--server-side", "--warnings-as-errors", *needed)
    run("kubectl", "wait", "--for=condition=Established", "--timeout=10m", "crd", "--all")
    sources = [["-k", f"{MANIFESTS}/operator"], ["-k", f"{MANIFESTS}/plain"], ["-f", f"{MANIFESTS}/examples"]]
    accepted = "".join(run(*DRY_RUN, "--server-side", *source) for source in sources)
    for values in ["cluster.origin=example", "mode=none,operator.allNamespaces=true", "mode=statefulset,cluster.members=5"]:
        accepted += run(*DRY_RUN, "-f", "-", input=run("helm", "template", "dry", f"{MANIFESTS}/chart", "--set", values))
    yield f"server dry run of kustomize, chart and examples: {len(accepted.splitlines())} objects"
    validation(world)
    yield "wrong specifications are refused"


def validation(world):
    run("kubectl", "create", "-f", "-", input=json.dumps(manifest("rules", paused=True, storage={"size": "2Gi"})))
    patch = ["kubectl", "patch", "quoratecluster/rules", "--dry-run=server", "--type=merge", "--warnings-as-errors", "-p"]
    pages = "".join((world.root / page).read_text() for page in [GUIDE, REFERENCE])
    for block in re.findall(r"^```yaml\n(.*?)^```", pages, re.S | re.M):
        run(*patch, block)
    for expected, spec in [
        ("must be 1, 3, 5 or 7", {"members": 4}),
        ("cannot shrink to one", {"members": 1}),
        ("spec.replaceAfterSeconds", {"replaceAfterSeconds": 10**12}),
        ("cannot shrink", {"storage": {"size": "2000Mi"}}),
        ("such as 20Gi", {"storage": {"size": "20 GB"}}),
        ("cannot be changed", {"origin": "other.example"}),
        ("cannot be changed", {"tls": {"issuerRef": {"name": "other"}}}),
        ("must have no tag", {"image": "registry.example:5000/quorate:1"}),
        ("either s3 or volume", {"backup": {"schedule": "@daily", "target": {}}}),
        ("inside the volume", {"backup": {"schedule": "@daily", "target": {"volume": {"claimName": "a", "path": "../b"}}}}),
        ("at least one of api", {"gateway": {"insecureHttp": True}}),
        ("either tlsSecretName or", {"gateway": {"api": True}}),
        ("either tlsSecretName or", {"gateway": {"api": True, "insecureHttp": True, "tlsSecretName": "a"}}),
        ("are reserved", {"access": {"principals": [APP | {"name": "operator"}]}}),
        ("all others need one", {"access": {"principals": [APP | {"grants": [{"role": "reader"}]}]}}),
    ]:
        refused(expected, *patch, json.dumps({"spec": spec}))
    refused("must be 1, 3, 5 or 7", "kubectl", "scale", "quoratecluster/rules", "--replicas=0")
    refused("no dots", *DRY_RUN, "-f", "-", input=json.dumps(manifest("a.b")))
    assert "<no description>" not in run("kubectl", "explain", "quoratecluster.spec")
    run("kubectl", "delete", "quoratecluster/rules")


def helm(world):
    # Its operator has to do the work alone, with the permissions of one namespace.
    run("kubectl", "delete", "deployment", "--all", "-n", "quorate-system")
    next(sections(world, "Installing with Helm"))
    cluster = Cluster(world, "books", "books").change(access={"principals": [APP]}).ready()
    assert len(cluster.ids()) == 3
    cluster.quorate("put", "greeting", "hello")
    refused("no\n", "kubectl", "auth", "can-i", "get", "secrets", "--as=system:serviceaccount:books:books-operator")
    run("helm", "uninstall", "books", "-n", "books")
    yield "install operator and cluster in one namespace, write"


def newcomer(world):
    for heading in sections(world, "Run a cluster"):
        if heading == "create a cluster":
            world.start_writer(Cluster(world, "ledger"))
        elif heading == "upgrade":
            before_backup = world.writer.acknowledged()
        elif heading == "restore":
            restored = Cluster(world, "restored")
            restored.check_holds(before_backup)
            assert restored.lacks(["w/late"]), "a write after the backup is lost, and the check has to see that"
        yield heading
        if heading == "back up":
            world.writer.cluster.quorate("put", "w/late", "w/late")
            world.stop_writer()
