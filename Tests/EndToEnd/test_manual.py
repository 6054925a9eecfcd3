"""The tables of docs/ against what the program itself says it has."""

import re
import subprocess
import urllib.request

import reference
from data import events
from pyarrow import flight
from rig.client import act, connected, write
from rig.processes import ROOT, binary
from rig.source_reports import report

CODE = re.compile(r"`([^`]+)`")
LINK = re.compile(r"\]\(([^)\s]+)\)")
FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


def settings_of(page):
    """The first cells of the tables whose first column is `key`."""
    cells = [
        line.split("|")[1].strip() if line.startswith("|") else ""
        for line in (ROOT / "docs" / page).read_text().splitlines()
    ]
    is_key = False
    for cell in cells:
        is_key = cell == "key" or (is_key and cell != "")
        if is_key:
            yield cell


def get(node, path):
    with urllib.request.urlopen(f"http://{node.endpoint}{path}", timeout=30) as answer:
        return answer.read().decode()


def test_the_tables_are_as_the_code_has_them():
    pages = reference.renewed(binary("marble"))
    old = [page.name for page, text in pages.items() if page.read_text() != text]
    assert not old, f"out of date; run: python3 Scripts/reference.py {binary('marble')}"


def test_every_flag_of_a_node_is_a_documented_setting():
    help_text = subprocess.check_output(
        [binary("marble"), "serve", "--help"], text=True
    )
    flags = set(re.findall(r"(?<![\w-])--[a-z][\w-]*", help_text))
    flags = {flag for flag in flags if not flag.startswith("--no-")}
    assert len(flags) > 20
    # The page has the names in the file, and the rule by which flags are made of them.
    known = {
        "--" + key.replace("_", "-")
        for line in settings_of("reference/configuration.md")
        for key in CODE.findall(line)
    }
    known = known - {"--node-endpoints"} | {"--nodes"}
    # The file of the settings, and what every command has.
    assert flags - {"--config", "--help", "--version"} == known


# What a node measures in some cases only: with TLS, with files of credentials, with backups, once tables have files,
# with several network paths, and with RDMA.
RARE_METRICS = {
    "http_refused_requests_total",
    "http_rejected_rows_total",
    "scrub_age_seconds",
    "view_watermark_stall_seconds",
    "view_rows_ahead",
    "flight_server_certificate_expiry_timestamp_seconds",
    "credentials_reload_failures_total",
    "backup_last_success_timestamp_seconds",
    "archive_lag_seconds",
    "archive_missing_entries",
    "table_files_bytes",
    "table_files",
    "table_file_rows",
    "table_file_dead_rows",
    "peer_path_up",
    "peer_path_round_trip_seconds",
    "peer_path_sent_bytes_total",
    "peer_path_received_bytes_total",
    "peer_path_failovers_total",
    "rdma_listening",
    "rdma_connections",
    "rdma_failing_peers",
}


def test_nodes_have_the_metrics_in_the_tables(cluster):
    write(cluster.nodes[0].location, "measured", events(0, 1))
    write(cluster.nodes[0].location, "spread", events(0, 1).replace_schema_metadata({"marble.partition_by": "*"}))
    with connected(cluster.nodes[0]) as client:
        client.do_get(flight.Ticket(b'{"sql": "create materialized view counted as select count(*) from measured"}')).read_all()
    status = {"name": "measured.source_status", "value": report(lagSeconds=0, backlog=0)}
    act(cluster.nodes[0], "hold_changes", {"name": "measured", "table": "measured"})
    act(cluster.nodes[0], "write_tables", {"positions": [status, status | {"name": "measured.sink_status"}]})
    found = set()
    for node in cluster.nodes + cluster.nodes[:1]:
        get(node, "/metrics")
        act(node.location, "balance")
        for metric in act(node.location, "metrics")["metrics"]:
            name, labels = metric["name"], set(metric["labels"])
            # A client's metrics of calls are the server's, by another name and with the peer.
            if name.startswith("flight_client_") and "method" in labels:
                name, labels = name.replace("client", "server"), labels - {"peer"}
            found.add((name, metric["kind"], frozenset(labels)))
    table = re.findall(
        r"^\| `(\w+)` \| (counter|gauge|histogram) \| (.*?) \|",
        (ROOT / "docs/reference/metrics.md").read_text(),
        re.MULTILINE,
    )
    documented = {(name, kind, frozenset(CODE.findall(labels))) for name, kind, labels in table}
    assert len(documented) > 60
    assert found - documented == set()
    assert {name for name, _, _ in documented - found} <= RARE_METRICS


def test_the_table_of_errors_has_what_nodes_answer_with():
    modules = ("MarbleServer", "MarbleAuth", "MarbleCluster/Transport", "MarbleFlight", "MarbleDB")
    paths = [path for each in modules for path in ROOT.glob(f"Sources/*/{each}/**/*.swift")]
    text = "\n".join(path.read_text() for path in paths if path.name != "StatusMeaning.swift")
    codes = (ROOT / "Sources/Storage/MarbleDB/DatabaseError.swift").read_text()
    thrown = re.findall(r"FlightError\(\s*\.(\w+)", text) + re.findall(r"case (\w+) = \d+", codes)
    names = {re.sub(r"(?<!^)(?=[A-Z])", "_", code).upper() for code in thrown}
    table = re.findall(r"^\| `([A-Z_]+)` \|", (ROOT / "docs/reference/errors.md").read_text(), re.MULTILINE)
    # Whoever cancels a call knows; an unknown status comes from other servers; the third is INTERNAL by another name.
    assert names - {"CANCELLED", "UNKNOWN", "INTERNAL_ERROR"} <= set(table)
    for name in table:
        code = re.sub(r"_(\w)", lambda match: match[1].upper(), name.lower())
        assert re.search(rf"[( :]\.{code}\b", text), f"no node answers with {name}"


def anchors(page):
    """The names by which links find the page's headings, as GitHub makes them."""
    headings = re.findall(r"^#+ (.*)$", FENCED.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in headings}


def test_every_link_between_pages_leads_somewhere():
    pages = [*ROOT.glob("*.md"), ROOT / "Fuzz/README.md", *ROOT.glob("docs/**/*.md")]
    assert len(pages) > 20
    lost = []
    for page in pages:
        for link in LINK.findall(FENCED.sub("", page.read_text())):
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if link.startswith("http"):
                continue
            if not target.exists() or (anchor and anchor not in anchors(target)):
                lost.append((str(page.relative_to(ROOT)), link))
    assert not lost
