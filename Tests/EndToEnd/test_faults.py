"""What `make chaos` does to nodes."""

import json

from chaos.nodes import IsolatedNode
from chaos.stalls import StallWatch


def test_a_disk_is_filled_though_its_node_goes_on_writing(tmp_path):
    node = IsolatedNode.__new__(IsolatedNode)
    node.data_directory = tmp_path
    sizes = []

    def resize(size):
        sizes.append(size)
        if len(sizes) < 3:
            raise RuntimeError("smaller than what is there by now")

    node._resize = resize
    node.fill_disk()
    assert len(sizes) == 3


def test_the_state_of_every_node_is_saved_while_no_write_is_acknowledged(make_cluster, tmp_path):
    cluster = make_cluster()
    cluster.nodes[2].kill()
    writes, lines = [100], []
    watch = StallWatch(tmp_path, lambda: cluster.nodes, lambda: writes[-1], lines.append)
    for now in (109, 110, 119, 120):
        watch.check(now)
    writes.append(125)
    watch.check(134)

    paths = sorted(tmp_path.glob("stall-*.json"))
    assert [line.split()[-1] for line in lines] == list(map(str, paths))
    reports = [json.loads(path.read_text()) for path in paths]
    assert [each["seconds_without_write"] for each in reports] == [10, 20]
    nodes = reports[0]["nodes"]
    for number in "12":
        assert nodes[number]["status"]["groups"] and nodes[number]["health"]["components"]
        assert nodes[number]["metrics"]["metrics"]
    assert [list(each) for each in nodes["3"].values()] == [["error"]] * 3
