"""The scenario of docs/tutorial.md: one untrust stops an artifact everywhere. `make gate-demo` shows its output."""

import time

from admission import Admission, pod
from package_managers import Apt, Dnf
from shell import ROOT, eventually
from signing import push_image

LIBRARY = "pkg:generic/libsqueeze@5.6.0"


def test_one_untrust_stops_an_artifact_everywhere(work, kubernetes, log, cosign):
    def show(title, text=""):
        lines = [line for line in text.replace(f"{work.dir}/", "").splitlines() if line.strip()]
        print(f"\n== {title}", *lines, sep="\n")

    def refusals(output):
        return "\n".join(line for line in output.splitlines() if "fails the rule" in line)

    tutorial = (ROOT / "docs/tutorial.md").read_text()
    policy = f'log = "{log.ledger}"\n' + tutorial.split("```toml\n")[1].split("```")[0]
    reader = work.reader(log.ledger)
    managers = [Apt(work, reader), Dnf(work, reader)]
    packages, image = [manager.build("shop") for manager in managers], push_image(work.registry(), "shop")
    work.sbom(LIBRARY)
    for manager, package in zip(managers, packages, strict=True):
        cosign.sign(f"sign-blob {package} --bundle signature.json")
        cosign.sign(f"attest-blob {package} --type cyclonedx --predicate sbom.json --bundle sbom.sigstore.json")
        work.sh(f"quorate attest sbom.sigstore.json {log.flag}")
        manager.publish()
        manager.configure(("*", policy))
    cosign.sign(f"sign {image}")
    cosign.sign(f"attest {image} --type cyclonedx --predicate sbom.json")
    stored = work.sh(f"{cosign.program} download signature {image} | quorate attest - {log.flag} --quiet")
    show("Built two packages and an image, and signed them and their SBOM with cosign", stored)

    with Admission(work, kubernetes, {"production": policy}, reader) as admission:
        team, tag = kubernetes.namespace("production"), f"{image.split('@')[0]}:1"
        for manager in managers:
            output = manager.install("shop")
            show(f"{manager.kind} install shop", "\n".join(it for it in output.splitlines() if "Quorate" in it))
            manager.remove("shop")
        running = admission.admits(team, pod(tag)).json()
        show(f"Kubernetes admits a Pod with {tag}", f"image: {running['spec']['containers'][0]['image']}")
        assert f"{team}/" not in admission.listing()

        command = f"quorate untrust {LIBRARY} --reason backdoor"
        assert command in tutorial
        started = time.monotonic()
        show(command, work.sh(command))
        # There is no retry: the first attempt after the untrust must fail.
        attempts = [(f"{it.kind} install shop", lambda it=it: it.install("shop", refused=True)) for it in managers]
        for title, attempt in [*attempts, ("Kubernetes refuses a Pod", lambda: admission.refuses(team, pod(tag)))]:
            output = attempt()
            assert f'fails the rule "components": its component {LIBRARY} is untrusted' in output
            show(f"{title} ({time.monotonic() - started:.1f} s after the untrust began)", refusals(output))
        (event,) = eventually(lambda: kubernetes.events(team, "ImageUntrusted"))
        assert event["involvedObject"]["uid"] == running["metadata"]["uid"]
        assert f'flagged_pods{{pod_namespace="{team}",verdict="untrusted"}} 1' in admission.metrics()
        assert f"untrusted {team}/{running['metadata']['name']} app" in (listing := admission.listing())
        show(f"The running Pod has an Event and is listed ({time.monotonic() - started:.1f} s)", listing)
