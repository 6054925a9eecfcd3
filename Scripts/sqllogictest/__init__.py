"""Runs SQL tests in the sqllogictest format, which docs/internals/sql-tests.md describes."""
