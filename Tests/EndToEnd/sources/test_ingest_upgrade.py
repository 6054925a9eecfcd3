"""Sources continue from the checkpoints of an earlier release. `make upgrade` runs these tests."""

import kafka_pipeline
import postgres_pipeline
import pytest
from rig.kafka import Kafka
from rig.releases import COMMITS_SINCE_0_5, EARLIER, name
from upgrade_stages import stages

pytestmark = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in COMMITS_SINCE_0_5], ids=name)


def test_a_postgres_source_continues_without_a_new_copy(make_cluster, server, earlier, monkeypatch):
    with postgres_pipeline.Pipeline(make_cluster(size=1, start=False), server) as pipeline:
        # A change that is applied twice shows in the table without a key.
        pipeline.publish(postgres_pipeline.TABLE, "create table bag (n int); alter table bag replica identity full")
        for stage in stages(pipeline.cluster, earlier, monkeypatch):
            pipeline.upstream(f"insert into t values ({10 + stage}, 'backlog'); insert into bag values (0), ({stage})")
            pipeline.start()
            pipeline.check("t", "bag")
            pipeline.upstream(f"alter table t add c{stage} int", f"update t set c{stage} = id; update bag set n = n + 1")
            pipeline.check("t", "bag")
            assert pipeline.copy_count("t") == pipeline.copy_count("bag") == (1 if stage == 0 else 0)
            pipeline.verify()
            pipeline.command.kill()
            pipeline.idle_slot()

        # The source still owns the tables that the earlier release created.
        pipeline.upstream("alter table t rename to renamed", "delete from renamed where id = 1", "truncate bag")
        pipeline.start()
        pipeline.wait_rows(table="renamed")
        pipeline.check("renamed", "bag")


def test_a_kafka_source_continues_from_its_offsets(make_cluster, earlier, monkeypatch):
    with Kafka() as kafka, kafka_pipeline.Pipeline(make_cluster(size=1, start=False), kafka, partitions=2) as pipe:
        for stage in stages(pipe.cluster, earlier, monkeypatch):
            pipe.send({"id": 2 * stage}, b"junk", partition=0)
            pipe.start()
            # Only a source that knows that it created the table adds columns.
            pipe.load({"id": 2 * stage + 1, f"c{stage}": 7}, partition=1)
            assert pipe.rows("id") == [(each,) for each in range(2 * stage + 2)]
            assert pipe.rows(f"sum(c{stage})") == [(7,)]
            pipe.assert_rejected(*[(b"junk", "invalid JSON")] * (stage + 1))
            pipe.command.kill()


def test_a_source_says_once_which_checks_an_earlier_node_prevents(make_cluster, server, earlier):
    cluster = make_cluster(size=1, start=False)
    cluster.nodes[0].program = earlier
    cluster.start()
    with postgres_pipeline.Pipeline(cluster, server) as pipeline:
        pipeline.follow(postgres_pipeline.TABLE)
        pipeline.check()
        assert pipeline.command.output().count("a release before 0.6.0") == (name(earlier) == "1befa78")
