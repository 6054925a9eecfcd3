"""The model test of whole pipelines, which docs/internals/pipeline-test.md describes."""
