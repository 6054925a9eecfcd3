"""Runs SQLAlchemy's dialect test suite: `pytest --dburi marbledb://HOST:PORT` in this folder, on an empty cluster."""

import pytest
from sqlalchemy.dialects import registry

registry.register("marbledb", "marbledb.sqlalchemy", "MarbleDialect")
registry.register("marbledb.flight", "marbledb.sqlalchemy", "MarbleDialect")
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403
