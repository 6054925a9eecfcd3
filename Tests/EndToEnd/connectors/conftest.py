"""Makes the fixtures of `declared` available to this folder's tests."""

from declared import kafka, postgres, secrets, shop, single  # noqa: F401
