"""Made-up SBOMs."""

import json
import random

PACKAGES, VERSIONS = 20_000, 5
# A range that affects every tenth SBOM.
RARE = "pkg:maven/org.example/rare@>=2.0,<2.15"


def varied(number: int, components: int) -> str:
    """Each is different, and states its dependencies."""
    draw = random.Random(number)
    urls = [f"pkg:npm/package-{name}@1.{draw.randrange(VERSIONS)}.0" for name in draw.sample(range(PACKAGES), components - 3)]
    urls += [f"pkg:maven/org.example/common@1.{number % VERSIONS}", f"pkg:maven/org.example/rare@2.{14 if number % 10 == 0 else 17}.1",
             f"pkg:npm/{'bad' if number % 100 == 0 else 'good'}-package{number // 100}@1.0.0"]
    children: dict[str, list[str]] = {}
    for position, url in enumerate(urls[1:], 1):
        children.setdefault(urls[draw.randrange(1 + position // 4)], []).append(url)
    return json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6",
                       "components": [{"type": "library", "bom-ref": url, "name": url[4:], "purl": url} for url in urls],
                       "dependencies": [{"ref": parent, "dependsOn": listed} for parent, listed in children.items()]})
