"""Fixtures for the package marbledb."""

import shutil

import pytest
import sqlalchemy as sa
from python_wheel import SOURCE, pip
from sqlalchemy.dialects import registry

# Installing the package would register the dialect.
registry.register("marbledb", "marbledb.sqlalchemy", "MarbleDialect")


@pytest.fixture
def engine(cluster):
    created = sa.create_engine(f"marbledb://{cluster.endpoints}", pool_pre_ping=True)
    yield created
    created.dispose()


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("package")
    shutil.copytree(SOURCE, folder / "source", ignore=shutil.ignore_patterns("build", "*.egg-info"))
    pip("install", "--target", folder / "installed", folder / "source")
    return folder / "installed"
