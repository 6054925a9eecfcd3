"""Columns that the tests of the ORM and of Alembic share."""

import sqlalchemy as sa


def key(*arguments, **options):
    return sa.Column("id", sa.Integer, *arguments, primary_key=True, **options)
