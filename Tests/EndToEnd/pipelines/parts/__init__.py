"""The real processes and clients of a pipeline."""
