"""The steps of the GitHub Action and the GitLab template, with a local cluster and issuer but no real runner."""

import base64
import json
import re
import subprocess
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlparse

import pytest
import yaml
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from shell import ROOT, require

ACTION = ROOT / "deploy/github-action"
# Every way in which a shell could run it creates the file `injected`.
HOSTILE = "a $(touch injected) `touch injected` '; touch injected; \" ; touch injected"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Issuer:
    """Signs a job's tokens, and serves them as GitHub's runner does."""

    def __init__(self, work, options=""):
        self.key, self.url = rsa.generate_private_key(65537, 2048), f"https://{work.ledger}.example"
        modulus = encode(self.key.public_key().public_numbers().n.to_bytes(256))
        work.write("keys.json", {"keys": [{"kty": "RSA", "kid": "1", "n": modulus, "e": "AQAB"}]})
        self.principal = f"ci:{work.ledger}"
        work.sh(f"""quorate access issuer add {work.ledger} --url {self.url} --keys-file keys.json {options} \
                --name {self.principal} --claim repository=team/app
            quorate access grant {self.principal} --role builder""")
        self.audience = work.json("quorate access issuer list")["issuers"][0]["audience"]

    def token(self, audience):
        now = int(time.time())
        claims = {"iss": self.url, "aud": audience, "sub": "job", "repository": "team/app", "jti": str(uuid.uuid4())}
        parts = [{"alg": "RS256", "kid": "1"}, claims | {"iat": now, "exp": now + 300}]
        signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encode(self.key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


@pytest.fixture
def github(work):
    issuer = Issuer(work, "--key-in-audience")

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.headers["Authorization"] == "Bearer runner" else 401)
            self.end_headers()
            audience = parse_qs(urlparse(self.path).query)["audience"][0]
            self.wfile.write(json.dumps({"value": issuer.token(audience)}).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        issuer.request_url = f"http://127.0.0.1:{server.server_port}/token?api-version=2.0"
        yield issuer
        server.shutdown()


def settings(work):
    dev = work.cluster.dev
    policy = ",".join(dev["policies"])
    return {"endpoints": ",".join(dev["endpoints"]), "cacert": dev["cacert"], "policy": policy, "ledger": work.ledger}


def run_job(work, shell, script, variables, code):
    """Runs a script in an empty home directory, so that it has no credentials of its own."""
    home = work.dir / f"home-{uuid.uuid4()}"
    home.mkdir()
    env = work.env | {"HOME": str(home), "RUNNER_TEMP": str(home), "TMPDIR": str(home)} | variables
    ran = subprocess.run([*shell, script], cwd=work.dir, env=env, capture_output=True, text=True, timeout=300)
    assert ran.returncode == code, ran.stdout + ran.stderr
    assert not (work.dir / "injected").exists()
    assert not list(home.rglob("contexts*")), "the login outlives the step"
    return ran.stdout + ran.stderr


def run_action(work, issuer, inputs, code=0):
    """Substitutes expressions textually, as the runner does. Returns the log and the job summary."""
    action, summary = yaml.safe_load((ACTION / "action.yml").read_text()), work.dir / "summary.md"
    inputs = settings(work) | inputs
    assert set(inputs) <= set(action["inputs"])

    def substitute(text):
        return re.sub(r"\$\{\{ inputs\.([\w-]+) }}", lambda match: inputs.get(match[1], ""), text)

    runner = {"ACTION_PATH": ACTION, "STEP_SUMMARY": summary, "SHA": "ab" * 20, "RUN_ID": 7}
    runner |= {"SERVER_URL": "https://git.example", "REPOSITORY": "team/app"}
    variables = {f"GITHUB_{name}": str(value) for name, value in runner.items()}
    if issuer:
        variables |= {"ACTIONS_ID_TOKEN_REQUEST_URL": issuer.request_url, "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "runner"}
    (step,) = action["runs"]["steps"]
    variables |= {name: substitute(value) for name, value in step["env"].items()}
    summary.write_text("")
    shell = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c"]
    return run_job(work, shell, substitute(step["run"]), variables, code), summary.read_text()


def write_build(work, issuer):
    (work.dir / "dist").mkdir()
    for name in ["dist/a b.deb", f"dist/{HOSTILE}.deb", "--help", "new\n::error::x <b>```"]:
        work.write(name, name.encode())
    work.sbom("pkg:pypi/six@1.16.0")
    work.write("gate.toml", f'[approvals]\nauthors = ["{issuer.principal}"]'.encode())


def test_the_action_notarizes_and_gates(work, github):
    write_build(work, github)
    artifacts = f" dist/*.deb\r\n\n--help\ndist/{HOSTILE}.deb\n"
    gate = {"command": "gate", "gate": "gate.toml", "artifacts": artifacts}
    assert "exit code 4" in run_action(work, github, gate, 4)[1]
    notarize = {"command": "notarize", "artifacts": artifacts, "sbom": "sbom.json", "attributes": f"note={HOSTILE}"}
    run_action(work, github, notarize)
    record = work.sh("quorate inspect 'dist/a b.deb'")
    assert HOSTILE in record and "https://git.example/team/app/actions/runs/7" in record
    assert "Quorate: passed" in run_action(work, github, gate)[1]

    log, summary = run_action(work, github, gate | {"artifacts": "new*"}, 4)
    assert [line[:7] for line in log.splitlines() if line.startswith("::")][0] == "::stop-"
    assert all(line.startswith("    ") for line in summary.splitlines()[2:] if line), summary
    assert "break-glass" in run_action(work, github, gate | {"artifacts": "new*", "break-glass": HOSTILE})[1]
    for name, code in [("command", 2), ("gate", 2), ("artifacts", 1), ("ledger", 2)]:
        run_action(work, github, gate | {name: HOSTILE}, code)
    run_action(work, github, gate | {"artifacts": "\n"}, 2)
    assert "id-token: write" in run_action(work, None, gate, 2)[1]
    work.sh("quorate untrust pkg:pypi/six@1.16.0")
    key = work.read(work.principal("reader")).decode()
    assert "pkg:pypi/six@1.16.0 is untrusted" in run_action(work, None, gate | {"api-key": key}, 4)[1]


def test_the_gitlab_template_notarizes_and_gates(work):
    issuer, template = Issuer(work), yaml.safe_load((ROOT / "deploy/gitlab/quorate.yml").read_text())
    write_build(work, issuer)

    def run(job, code=0, **given):
        base = template[template[job]["extends"]]
        given = (
            settings(work) | {"artifacts": "dist/*.deb\n--help\n", "id_token": issuer.token(issuer.audience)} | given
        )
        variables = {f"QUORATE_{name.upper()}": value for name, value in given.items()} | template[job]["variables"]
        variables |= {"CI_COMMIT_SHA": "ab" * 20, "CI_JOB_URL": HOSTILE}
        return run_job(work, ["sh", "-c"], "\n".join(base["script"]), variables, code)

    run(".quorate-gate", 4, gate="gate.toml")
    run(".quorate-notarize", sbom="sbom.json")
    assert "3 allowed" in run(".quorate-gate", gate="gate.toml")
    run(".quorate-gate", 1, gate="gate.toml", artifacts=HOSTILE)
    run(".quorate-gate", 1, gate="gate.toml", id_token="invalid")
    work.sh("quorate untrust pkg:pypi/six@1.16.0")
    run(".quorate-gate", 4, gate="gate.toml")


def test_the_projects_workflows_pass_actionlint(work):
    work.sh(f"git init -q; cp -r {ROOT}/.github .; {require('actionlint')}")


def test_actionlint_accepts_the_action_and_the_manuals_workflow(work):
    """actionlint checks an action's metadata where a workflow uses it, and steps only within a workflow."""
    workflow = (ROOT / "docs/ci.md").read_text().split("```yaml\n")[1].split("```")[0]
    workflow = workflow.replace("<owner>/quorate/deploy/github-action@<commit>", "./action")
    action = yaml.safe_load((ACTION / "action.yml").read_text())
    inputs = {name: {"type": "string"} for name in action["inputs"]}
    job = {"runs-on": "ubuntu-latest", "steps": action["runs"]["steps"]}
    work.sh(f"git init -q; mkdir -p .github/workflows; cp -r {ACTION} action")
    steps = {"on": {"workflow_call": {"inputs": inputs}}, "jobs": {"steps": job}}
    work.write(".github/workflows/steps.yml", yaml.safe_dump(steps).encode())
    for text, code in [(workflow, 0), (workflow.replace("sbom:", "sobm:"), 1)]:
        work.write(".github/workflows/manual.yml", text.encode())
        work.sh(require("actionlint"), code)
    script = yaml.safe_load((ROOT / "deploy/gitlab/quorate.yml").read_text())[".quorate"]["script"][0]
    work.write("gitlab.sh", f"#!/bin/sh\n{script}".encode())
    scripts = f"gitlab.sh action/run.sh {ROOT}/deploy/package-gates/quorate-gate {ROOT}/tools/{{package,objcopy}}"
    work.sh(f"{require('shellcheck')} {scripts}")


def test_objcopy_finds_llvm_without_the_library_path_that_cargo_sets() -> None:
    subprocess.run(["env", "-u", "LD_LIBRARY_PATH", ROOT / "tools/objcopy", "--version"], check=True)
