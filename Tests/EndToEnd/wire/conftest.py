"""Makes the fixtures of `dialect_peers` available to this folder's tests."""

from dialect_peers import peers, reference  # noqa: F401
