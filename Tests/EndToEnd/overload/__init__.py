"""The overload test, which docs/internals/overload-test.md describes."""
