"""A seeded workload for real nodes, and the model that predicts its results."""
