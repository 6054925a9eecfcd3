"""The page's list of sources."""

from rig.page import HOSTILE
from rig.source_reports import report, store


def test_sources_are_listed_and_text_stays_text(make_cluster, open_page):
    node = make_cluster(size=1).leader()
    failed = report("failed", kind="kafka", backlog=3, rejectedRows=2, position=HOSTILE, error=HOSTILE)
    store(node, {HOSTILE: failed, "shop": report(position="0/1", lagSeconds=1.5, backlog=2048, rows=7000)})
    page = open_page(node)
    page.wait(lambda: page.table("#ingest-list"), "the sources")
    assert [list(row.values()) for row in page.table("#ingest-list")] == [
        [HOSTILE, "failed", "unknown", "was 3 messages", "0", HOSTILE, HOSTILE],
        ["shop", "following", "1.5 s", "2.0 KiB", "7,000", "0/1", ""],
    ]
    assert "2 rejected" in page.texts("#ingest-list small")
    assert not page.browser.find_elements("css selector", "img")
    store(node, {})
    page.wait(lambda: not page.texts("#ingest"), "no sources")
