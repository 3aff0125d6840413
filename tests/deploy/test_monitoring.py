"""Alert rules and dashboard: on made-up series, and on a Prometheus that scrapes a real group."""

import json
import re
import shutil
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

import yaml

from harness.paths import ROOT
from harness.waiting import wait_for
from hosts import Site, get
from members import Members, name_of
from programs import ENVIRONMENT, run
from samples import SAMPLES

ALERTS = SAMPLES / "monitoring/alerts.yaml"
RULES = {it["alert"]: it["expr"] for it in yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]}
PORT = 9090


def finds(query: str) -> bool:
    page = get("HTTP", "127.0.0.1", PORT, f"/api/v1/query?{urlencode({'query': query})}")
    return page is not None and bool(json.loads(page)["data"]["result"])


def until_found(query: str) -> None:
    wait_for(f"a result of {query}", 30, partial(finds, query))


def scrape(site: Site, members: Members) -> None:
    targets = [f"{host.address}:7422" for host in members.hosts.values()]
    sample = yaml.safe_load((SAMPLES / "monitoring/prometheus.yaml").read_text())
    (job,) = sample["scrape_configs"]
    job |= {"scrape_interval": "1s", "static_configs": [{"targets": targets}]}
    job["tls_config"]["server_name"] = name_of(1)
    for needed in (ALERTS, site.certs / "ca.pem"):
        shutil.copy(needed, site.folder)
    file = site.file("prometheus.yaml", json.dumps(sample))
    flags = [f"--config.file={file}", f"--storage.tsdb.path={site.folder}/series"]
    flags.append(f"--web.listen-address=127.0.0.1:{PORT}")
    site.processes.start("prometheus", ["prometheus", *flags], ENVIRONMENT)


def test_every_alert_fires_when_it_should() -> None:
    cases = Path(__file__).parent / "alert_cases.yaml"
    run("promtool", "check", "rules", "--lint-fatal", ALERTS)
    run("promtool", "test", "rules", cases)
    assert set(re.findall(r'alertname="(\w+)"', cases.read_text())) == set(RULES)


def test_alert_and_dashboard_have_every_note_that_fails_health_for_milvus() -> None:
    source = "".join(it.read_text() for it in ROOT.glob("crates/milvus*/src/**/*.rs"))
    notes = set(re.findall(r'"(milvus_\w+)" Note Fails', source))
    (pattern,) = re.findall(r'reason=~"(.*?)"', RULES["QuorateMilvusUnhealthy"])
    assert notes and not {it for it in notes if not re.fullmatch(pattern, it)}
    assert pattern in (SAMPLES / "monitoring/dashboard.json").read_text()


def test_every_metric_of_alerts_and_dashboard_exists(site: Site) -> None:
    site.files["/bucket"] = site.volume("bucket")
    members = Members(site, flags=["--backup-to=/bucket"])
    scrape(site, members)  # early, because Prometheus needs five seconds to find its targets
    members.found()
    token = site.file("token", members.ask("user", "add", "prometheus", "--role", "metrics"))
    members.ask("member", "witness")  # now all know the user; a refusal would raise an alert
    token.rename(site.folder / "prometheus.token")
    text = (SAMPLES / "monitoring/dashboard.json").read_text()
    dashboard = json.loads(text.replace("$job", "quorate").replace("$__rate_interval", "1m"))
    targets = [target for panel in dashboard["panels"] for target in panel["targets"]]
    queries = [*RULES.values(), *(target["expr"] for target in targets)]
    queries += [variable["query"] for variable in dashboard["templating"]["list"]]
    for selector in sorted(set(re.findall(r"quorate_\w+(?:\{.*?\})?", " ".join(queries)))):
        until_found(selector)
    until_found(f"absent({' or '.join(f'({rule})' for rule in RULES.values())})")

    assert get("HTTPS", members.hosts[1].address, 7422, "/metrics") is None
    members.processes[3].kill()
    until_found('quorate_refused_calls_total{reason="unauthenticated"} > 0')
    until_found(RULES["QuorateMemberAway"])
    until_found(RULES["QuorateWarning"])
    for target in targets:
        until_found(target["expr"])
        for label in re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")):
            # Drops the series that lack this label.
            until_found(f"({target['expr']}) unless on ({label}) vector(0)")
    members.processes[2].kill()
    until_found(RULES["QuorateNoLeader"])
