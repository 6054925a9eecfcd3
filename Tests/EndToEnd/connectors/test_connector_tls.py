"""Declared sources and sinks reach a PostgreSQL server that requires TLS and a password."""

import shutil

import pytest
from declared import PASSWORD, Shop
from rig.postgres import Postgres
from rig.security import Authority

RULES = "host all postgres 127.0.0.1/32 trust\nhostssl all app 127.0.0.1/32 scram-sha-256\n"


class SecurePostgres(Postgres):
    def __init__(self, directory, authority):
        super().__init__(directory, ssl="on")
        self.authority = authority

    def initialize(self):
        super().initialize()
        for path, name in zip(self.authority.issue("server"), ["server.crt", "server.key"], strict=True):
            shutil.chown(shutil.copy(path, self.data_directory / name), self.data_directory.stat().st_uid)
        (self.data_directory / "pg_hba.conf").write_text(RULES)


@pytest.mark.slow
def test_a_source_and_a_sink_use_tls_and_scram(single, secrets, tmp_path):
    authority = Authority(tmp_path / "authority")
    shutil.copy(authority.root, secrets / "ca")
    shutil.copy(Authority(tmp_path / "other").root, secrets / "other_ca")
    with SecurePostgres(tmp_path, authority) as server:
        server.database.sql(f"create role app login replication password '{PASSWORD}'")
        shop = Shop(single, server)
        shop.database.sql("grant select on orders to app", "grant create on schema public to app")
        source = "create source $n from postgres ($pg, publication = 'p', schema = '$n', ssl_ca = secret ca)"
        plain = shop.url
        shop.url = f"{plain}?sslmode=disable"
        shop.refuses(source, "no encryption")
        shop.url = f"{plain}?sslmode=verify-full&channel_binding=require"
        shop.refuses(source.replace("secret ca", "secret other_ca"), "certificate verify failed")
        shop.sql(source, "create sink $n from $n.orders into postgres ($pg, target = 'copied', ssl_ca = secret ca)")
        shop.wait_upstream("select count(*) from copied", [(2,)])
        shop.refuses("alter sink $n set (password = secret wrong)", "password authentication failed")
        shop.database.sql("insert into orders values (3, 'Oslo', 1)")
        shop.wait_upstream("select count(*) from copied", [(3,)])
        sessions = "select distinct application_name, ssl from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'app' order by 1"
        shop.wait_upstream(sessions, [("marble ingest", True), ("marble sink", True)])
        shop.sql("drop sink $n", "drop source $n")
        assert (shop.slots(), shop.database.sql("select * from marble_sinks")) == ([], [])
