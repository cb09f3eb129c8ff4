"""Builds the example of each language with the commands of the guide, and starts the nodes."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import openapi_generator_cli
import pytest
from nodes import PAXBANK, Cluster, Proxy

HERE = Path(__file__).parent
ROOT = HERE.parents[3]
GUIDE = (ROOT / "docs/guides/languages.md").read_text()
JACKSON = Path(openapi_generator_cli.__file__).with_name("openapi-generator.jar")
ANNOTATIONS = "/usr/share/java/geronimo-annotation-1.3-spec.jar"
JAVAC = "javac -encoding UTF-8 -d classes"
JAVA = f"java -XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8 -cp classes:{JACKSON}"


@dataclass(frozen=True)
class Language:
    """Shell commands, which run in a copy of the example's folder that also has its programs from `routes`."""

    name: str
    routes_files: list[str]
    build: str
    lint: str
    pay: str
    routes: str
    operations: str | None = None


LANGUAGES = [
    Language(
        "go",
        ["routes.go", "operations.go"],
        build="go build -o pay . && go build -o call routes/routes.go && go build routes/operations.go",
        lint="go vet . && go vet routes/routes.go && go vet routes/operations.go && ! gofmt -l main.go routes | grep .",
        pay="./pay",
        routes="./call",
        operations="./operations",
    ),
    Language(
        "java",
        ["Routes.java", "Operations.java"],
        build=f"{JAVAC} -cp {JACKSON}:{ANNOTATIONS} $(find paxbank/src/main routes -name '*.java') Pay.java",
        lint=f"{JAVAC} -Xlint:all,-processing -Werror -cp classes:{JACKSON} Pay.java routes/*.java"
        " && checkstyle -c /google_checks.xml Pay.java routes > style && ! grep WARN style",
        pay=f"{JAVA} Pay",
        routes=f"{JAVA} Routes",
        operations=f"{JAVA} Operations",
    ),
    Language(
        "php",
        ["routes.php"],
        build="find paxbank/lib -name '*.php' -print0 | xargs -0 -n 1 php -l > syntax",
        # A script both declares functions and runs them.
        lint="phpcs --standard=PSR12 --exclude=PSR1.Files.SideEffects pay.php routes",
        pay="php pay.php",
        routes="php routes/routes.php",
    ),
    Language(
        "csharp",
        ["Routes.cs"],
        build="cp -r Pay.csproj paxbank routes && dotnet build routes --output bin/routes && mv routes ..",
        lint="cp ../routes/Routes.cs . && dotnet format whitespace --folder --verify-no-changes --include Program.cs Routes.cs"
        " && rm Routes.cs && dotnet build --no-incremental -p:AnalysisMode=Recommended > analysis"
        " && ! grep 'Program.cs.*warning' analysis",
        pay="dotnet bin/Debug/net10.0/Pay.dll",
        routes="dotnet bin/routes/Pay.dll",
    ),
]


@dataclass(frozen=True)
class Example:
    language: Language
    folder: Path
    # What the guide's commands have printed.
    first_output: str

    def shell(self, script: str, **settings: str) -> str:
        return shell(script, self.folder, settings)


def shell(script: str, folder: Path, settings: dict[str, str]) -> str:
    command = ["bash", "-ec", script]
    result = subprocess.run(command, cwd=folder, env=os.environ | settings, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{script}\n{result.stdout[-1500:]}\n{result.stderr[-3000:]}"
    return result.stdout


def guide_block(start: str) -> str:
    return next(block for block in re.findall(r"^```\w+\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL) if block.startswith(start))


@pytest.fixture(scope="session", params=LANGUAGES, ids=lambda language: language.name)
def example(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Example:
    language: Language = request.param
    checkout = tmp_path_factory.mktemp(language.name)
    path = f"examples/languages/{language.name}"
    folder = checkout / path
    leftovers = shutil.ignore_patterns("paxbank", "orders", "bin", "obj", "classes", "vendor")
    shutil.copytree(ROOT / path, folder, ignore=leftovers)

    # Composer would download Guzzle, so the system's copy takes its place.
    offline = "composer dump-autoload && echo \"require 'GuzzleHttp/autoload.php';\" > guzzle && sed -i '1r guzzle' vendor/autoload.php"
    commands = guide_block(f"cd {path}").replace("composer install", offline)
    with subprocess.Popen([PAXBANK, "demo", "--output", "json"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as demo:
        assert demo.stdin and demo.stdout
        try:
            # A browser adds this slash when you copy the address.
            output = shell(commands, checkout, {"PAXBANK_URL": json.loads(demo.stdout.readline())["http"] + "/"})
        finally:
            demo.communicate()

    (folder / "routes").mkdir()
    for name in language.routes_files:
        shutil.copy(HERE / "routes" / name, folder / "routes")
    shell(language.build, folder, {})
    return Example(language, folder, output)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("nodes")) as cluster:
        yield cluster


@pytest.fixture
def proxy(cluster: Cluster) -> Iterator[Proxy]:
    with Proxy(cluster) as proxy:
        yield proxy
